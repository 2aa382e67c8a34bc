//! Sends a write together with a call whose answer the write changes.
//!
//! The second call goes out before, during and after the write, and to several members. This finds stale caches,
//! members that answer before they have caught up, and races between a check and its use.

use std::iter::repeat_with;

use futures_util::future::{join, join_all};
use prost_reflect::MethodDescriptor;

use super::caller::{Caller, Channels, Route};
use super::choose::{DRAFTS_MAX, Draft};
use super::generate::Focus;
use super::methods::METHODS;
use super::{Credential, Log};
use crate::dice::Dice;
use crate::model::{Command, Requester};
use crate::workload::World;

const MEMBERS_MAX: usize = 3;

impl<W: World, L: Log> Caller<W, L> {
    /// Returns `None` if the caller finds no such calls, or if a member does not answer.
    pub(super) async fn conflict(&self, channels: &Channels<W>, dice: &mut Dice) -> Option<()> {
        let (write, other) = self.draw_conflict(dice)?;
        let first = &self.route(channels, self.members.pick(dice)).await?;
        // A new connection to a member that is down would delay the calls.
        let others = (0..self.members.count()).map(|place| self.members.at(place));
        let others = others.filter(|it| *it != first.member).filter_map(|it| channels.route(it));
        let mut routes = dice.shuffled(others.collect());
        routes.truncate(MEMBERS_MAX - 1);
        routes.push(first.clone());
        let writer = self.credential(first, write.2.clone(), dice).await;
        let reader = match other.2.as_deref().filter(|_| dice.percent(15)) {
            // A login is a write too, which other members may not have applied yet.
            Some(user) => self.log_in(first, user).await,
            None => self.credential(first, other.2.clone(), dice).await,
        };
        if dice.percent(50) {
            self.send_draft(&routes[0], &other, &reader).await;
        }
        let (overlaps, [delay, other_delay]) = (dice.percent(60), [(); 2].map(|()| lead(dice)));
        let reading = match overlaps {
            true => Some(self.sometimes_slow(dice.pick(&routes).clone(), 25, dice).await),
            false => None,
        };
        let writing = async {
            self.machine.sleep(delay).await;
            self.send_draft(first, &write, &writer).await;
        };
        let overlapping = async {
            if let Some(reading) = reading {
                self.machine.sleep(other_delay).await;
                self.send_draft(&reading, &other, &reader).await;
            }
        };
        join(writing, overlapping).await;
        let is_of_accounts = write.0.parent_service().name() == "Auth";
        let after = routes.iter().map(async |route| {
            self.send_draft(route, &other, &reader).await?;
            self.try_revoked_tokens(route, usize::from(is_of_accounts)).await
        });
        join_all(after).await.into_iter().collect()
    }

    async fn send_draft(
        &self,
        route: &Route<W::Channel>,
        (method, request, _): &Draft,
        credential: &Credential,
    ) -> Option<bool> {
        self.send(route, method, request.clone(), credential.clone(), self.short_patience()).await
    }

    /// Prefers a second call that the write turns from accepted to refused, or back. Otherwise it takes a read of the
    /// same key, lease or user.
    fn draw_conflict(&self, dice: &mut Dice) -> Option<(Draft, Draft)> {
        let (focus, has_users) =
            self.log.look(|store| (Focus::fixed(store, dice), store.tables.accounts.is_enabled));
        let weights = [8, 4, 1, 8 * u64::from(has_users)];
        let service = ["KV", "Lease", "Election", "Auth"][dice.weighted(&weights)];
        let mut draft = |services: &[&str]| {
            let service = *dice.pick(services);
            let of_service = |it: &&MethodDescriptor| {
                it.parent_service().name() == service && it.name() != "Observe"
            };
            let method = *dice.pick(&Vec::from_iter(METHODS.iter().filter(of_service)));
            self.chooser().draw_about(method, &focus, dice)
        };
        let changes = |it: &Draft| self.log.predict(&[command(it)]) == Ok(true);
        let write =
            repeat_with(|| draft(&[service])).take(2 * DRAFTS_MAX).flatten().find(changes)?;
        let rank = |other: &Draft| {
            let before = self.log.predict(&[command(other)]);
            let after = self.log.predict(&[command(&write), command(other)]);
            let flips = before.is_ok() != after.is_ok();
            (flips && !changes(other), before == Ok(false) || flips)
        };
        let others = repeat_with(|| draft(&[service, service, "KV"])).take(DRAFTS_MAX).flatten();
        let other = others.max_by_key(rank)?;
        Some((write, other))
    }
}

/// Up to the time of a commit, and often much less.
fn lead(dice: &mut Dice) -> std::time::Duration {
    let most = *dice.pick(&[0, 500, 4_000]);
    std::time::Duration::from_micros(dice.between(0..=most))
}

fn command((method, request, user): &Draft) -> Command {
    let by = user.as_deref().map_or(Requester::Anonymous, Requester::user);
    Command { method: method.name(), request: request.clone(), by }
}
