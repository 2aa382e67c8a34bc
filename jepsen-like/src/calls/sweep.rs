//! Reads back what the model knows. Random calls seldom read the one thing that a fault has changed.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::future::join_all;
use prost::Message;

use super::caller::{Caller, ROOT, Route};
use super::choose::Draft;
use super::watcher::OpenWatch;
use super::{Credential, Log, health, methods};
use crate::dice::Dice;
use crate::model::{Grant, Store};
use crate::workload::{WINDOW_BYTES, World};

/// A sweep reads at most this many leases, and tries at most this many revoked tokens.
const ITEMS_MAX: usize = 12;
/// In seconds. A sweep renews the leases with at least this TTL, so the end of a run must revoke them.
pub const LASTING_TTL: i64 = 60;
const WATCH_TIME: Duration = Duration::from_millis(120);

impl<W: World, L: Log> Caller<W, L> {
    /// Sweeps all members at once.
    pub async fn sweep_all(&self) {
        let sweep = async |place| {
            let route = self.connect(self.members.at(place), WINDOW_BYTES).await?;
            self.sweep(&route, &mut self.machine.dice(&format!("sweep {place}"))).await
        };
        join_all((0..self.members.count()).map(sweep)).await;
    }

    /// Stops at the first call without an answer.
    pub(super) async fn sweep(&self, route: &Route<W::Channel>, dice: &mut Dice) -> Option<()> {
        self.try_revoked_tokens(route, ITEMS_MAX).await?;
        self.send_all(route, self.log.look(reads), dice).await?;
        if self.limits.may_check_health {
            self.probe(route, dice.pick(&health::PAGES)).await?;
        }
        let first = self.log.look(watch_of_history);
        self.finish_watch(self.open_watch(route.clone(), first, dice).await?).await;
        Some(())
    }

    /// Tries the newest `count` of them.
    pub(super) async fn try_revoked_tokens(
        &self,
        route: &Route<W::Channel>,
        count: usize,
    ) -> Option<()> {
        // Every user may ask for the status, so no other refusal hides a token that is still accepted.
        let (method, request, _) = draft("Status", &(), ROOT);
        let tokens = self.calls.lock().tokens.clone();
        let revoked = tokens.into_iter().rev().filter(|it| !it.is_signed() && !self.is_current(it));
        for token in Vec::from_iter(revoked.take(count)) {
            let credential = Credential::Token(token);
            self.send(route, method, request.clone(), credential, self.patience()).await?;
        }
        Some(())
    }

    /// Sends one call after the other, and stops at the first without an answer.
    pub(super) async fn send_all(
        &self,
        route: &Route<W::Channel>,
        drafts: Vec<Draft>,
        dice: &mut Dice,
    ) -> Option<()> {
        for (method, request, user) in drafts {
            let credential = self.credential(route, user, dice).await;
            self.send(route, method, request, credential, self.patience()).await?;
        }
        Some(())
    }

    pub(super) async fn finish_watch(&self, mut watch: OpenWatch) {
        self.read(&mut watch, WATCH_TIME + self.machine.slack()).await;
        self.calls.lock().streams.push(watch.record);
    }
}

pub(super) fn draft(method: &str, request: &impl Message, user: &str) -> Draft {
    (methods::named(method), request.encode_to_vec().into(), Some(user.to_owned()))
}

pub(super) fn watch(create: WatchCreateRequest) -> Draft {
    draft("Watch", &WatchRequest::from(create), ROOT)
}

fn reads(store: &Store) -> Vec<Draft> {
    let oldest = RangeRequest { revision: store.keys.compacted(), ..RangeRequest::all() };
    let mut reads = vec![draft("Range", &RangeRequest::all(), ROOT), draft("Range", &oldest, ROOT)];
    // For these methods, the empty request lists everything.
    let lists = ["LeaseLeases", "Alarm", "Status", "AuthStatus", "UserList", "RoleList"];
    reads.extend(lists.map(|method| draft(method, &(), ROOT)));
    for &id in store.tables.leases.keys().take(ITEMS_MAX) {
        if store.tables.leases[&id] >= LASTING_TTL {
            reads.push(draft("LeaseKeepAlive", &LeaseKeepAliveRequest { id }, ROOT));
        }
        reads.push(draft("LeaseTimeToLive", &LeaseTimeToLiveRequest { id, keys: true }, ROOT));
    }
    for Grant { user, role, permission } in store.tables.accounts.grants() {
        reads.push(match (user, role, permission) {
            (Some(user), _, Some((key, end, _))) => {
                let [key, range_end] = [key, end].map(|it| it.as_bytes().to_vec().into());
                let count = RangeRequest { key, range_end, count_only: true, ..Default::default() };
                draft("Range", &count, &user)
            }
            (_, Some(role), _) => draft("RoleGet", &AuthRoleGetRequest { role }, ROOT),
            (name, None, _) => {
                draft("UserGet", &AuthUserGetRequest { name: name.unwrap_or_default() }, ROOT)
            }
        });
    }
    let mut seen = BTreeSet::new();
    reads.retain(|(method, request, user)| {
        seen.insert((method.name(), request.clone(), user.clone()))
    });
    reads
}

fn watch_of_history(store: &Store) -> Draft {
    let RangeRequest { key, range_end, .. } = RangeRequest::all();
    let start_revision = store.keys.compacted().max(1);
    watch(WatchCreateRequest {
        key,
        range_end,
        start_revision,
        prev_kv: true,
        ..Default::default()
    })
}
