//! Sends a write together with a call whose answer the write changes.
//!
//! The second call goes out before, during and after the write, and to several members. This finds stale caches,
//! members that answer before they have caught up, and checks that a write overtakes.

use std::collections::BTreeMap;
use std::iter::repeat_with;

use futures_util::future::{join, join_all};
use prost_reflect::MethodDescriptor;

use super::caller::{Caller, Route};
use super::choose::{DRAFTS_MAX, Draft};
use super::generate::Focus;
use super::methods::METHODS;
use super::{Credential, Log};
use crate::dice::Dice;
use crate::model::{Command, Requester};
use crate::workload::World;

const MEMBERS_MAX: usize = 3;

impl<W: World, L: Log> Caller<W, L> {
    /// Returns `None` if the caller finds no such calls, or reaches no member.
    pub(super) async fn conflict(
        &self,
        channels: &mut BTreeMap<usize, W::Channel>,
        dice: &mut Dice,
    ) -> Option<()> {
        let (write, other) = self.draw_conflict(dice)?;
        let mut routes = Vec::new();
        for place in dice.shuffled(Vec::from_iter(0..self.members.count())) {
            // A new connection to a member that is down would delay the calls.
            let member = self.members.at(place);
            if routes.is_empty() || channels.contains_key(&member) && routes.len() < MEMBERS_MAX {
                routes.extend(self.route(channels, member).await);
            }
        }
        let (first, last) = (routes.first()?, routes.last()?);
        let writer = self.credential(first, write.2.clone(), dice).await;
        let reader = self.credential(first, other.2.clone(), dice).await;
        if dice.percent(50) {
            self.send_draft(last, &other, &reader).await;
        }
        let (overlaps, [delay, other_delay]) = (dice.percent(60), [(); 2].map(|()| lead(dice)));
        let writing = async {
            self.machine.sleep(delay).await;
            self.send_draft(first, &write, &writer).await;
        };
        let overlapping = async {
            if overlaps {
                self.machine.sleep(other_delay).await;
                self.send_draft(dice.pick(&routes), &other, &reader).await;
            }
        };
        join(writing, overlapping).await;
        let is_of_accounts = write.0.parent_service().name() == "Auth";
        let after = routes.iter().map(async |route| {
            self.send_draft(route, &other, &reader).await?;
            self.try_revoked_tokens(route, usize::from(is_of_accounts)).await
        });
        for (route, answered) in routes.iter().zip(join_all(after).await) {
            if answered.is_none() && dice.percent(10) {
                channels.remove(&route.member);
            }
        }
        Some(())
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
        let service = ["KV", "Lease", "Auth"][dice.weighted(&[4, 2, 4 * u64::from(has_users)])];
        let mut draft = |services: &[&str]| {
            let service = *dice.pick(services);
            let of_service = |it: &&MethodDescriptor| it.parent_service().name() == service;
            let method = *dice.pick(&Vec::from_iter(METHODS.iter().filter(of_service)));
            self.draw_about(method, &focus, dice)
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
