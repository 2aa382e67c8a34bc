//! Feeds the entries that members apply to the model.

use std::collections::BTreeMap;

use bytes::Bytes;
use detcd_api::authpb::UserAddOptions;
use detcd_api::etcdserverpb::*;
use detcd_api::peer::{self, auth_command, command, requester};
use detcd_node::observer::Observation;
use jepsen_like::calls::{Entry, Log, PASSWORDS, Position, Prediction, Timeline};
use jepsen_like::model::{Command, Requester, Store};
use prost::Message;
use reports::micros;
use sim::cluster::{PROXY, Record};

use super::cluster::members::Members;
use super::shared::Shared;

/// Stands for a hash that matches no password.
const FOREIGN_HASH: &str = "none";

/// Clones share the model.
#[derive(Debug, Clone)]
pub(crate) struct ModelLog {
    members: Members,
    state: Shared<State>,
}

#[derive(Debug, Default)]
struct State {
    timeline: Timeline,
    /// The number of the members' records that the timeline has seen.
    seen: usize,
    confirmations: u64,
    /// The memberships in each member's log, by their indexes.
    memberships: BTreeMap<usize, BTreeMap<u64, Command>>,
}

impl State {
    fn learn(&mut self, record: &Record) {
        let memberships = self.memberships.entry(record.member).or_default();
        match record.observation {
            Observation::ReadGranted { .. } | Observation::ReadAnswered { .. } => {
                self.confirmations += 1;
            }
            Observation::Membership { index, ref voters, ref learners } => {
                let voters = voters.iter().flatten().map(|id| (*id, false));
                let member = |(id, is_learner)| Member { id, is_learner, ..Member::default() };
                let members = learners.iter().map(|id| (*id, true)).chain(voters).map(member);
                memberships.retain(|earlier, _| *earlier < index);
                memberships.insert(index, Command::conf_change(members.collect()));
            }
            Observation::Applied { index, revision, ref command, .. }
                if self.timeline.entries().last().is_none_or(|last| last.index < index) =>
            {
                let command = memberships.remove(&index).or(decode(command, Passwords::Find));
                self.timeline.push(Entry { index, time: micros(record.time), revision, command });
            }
            _ => {}
        }
    }
}

impl ModelLog {
    pub(crate) fn new(members: &Members) -> Self {
        Self { members: members.clone(), state: Shared::default() }
    }

    pub(crate) fn timeline<T>(&self, look: impl FnOnce(&Timeline) -> T) -> T {
        let state = &mut *self.state.lock();
        state.seen += self.members.cluster.observed().look_from(state.seen, |records| {
            records.iter().for_each(|record| state.learn(record));
            records.len()
        });
        look(&state.timeline)
    }
}

impl Log for ModelLog {
    fn position(&self, member: usize) -> Position {
        let committed = self.timeline(|it| it.entries().last().map_or(0, |entry| entry.index));
        // A proxy may choose any member, or answer from its cache.
        let local = if member == PROXY { 0 } else { self.members.status(member).applied };
        let confirmations = self.state.lock().confirmations;
        Position { time: micros(self.members.world.true_time()), local, committed, confirmations }
    }

    fn look<T>(&self, look: impl FnOnce(&Store) -> T) -> T {
        self.timeline(|timeline| look(timeline.store()))
    }

    fn predict(&self, commands: &[Command]) -> Prediction {
        self.state.lock().timeline.predict(commands)
    }
}

/// Whether to find the password behind each hash, which is slow.
#[derive(Clone, Copy)]
pub(super) enum Passwords {
    Find,
    Ignore,
}

/// Turns an entry back into the request of a client. `None` if the entry does not concern the model.
pub(super) fn decode(entry: &[u8], passwords: Passwords) -> Option<Command> {
    use command::Command::*;
    let peer::Command { command, requester } = peer::Command::decode(entry).ok()?;
    let mut by = match requester.and_then(|it| it.requester) {
        Some(requester::Requester::User(requester::User { name, auth_revision })) => {
            Requester::User { name, auth_revision }
        }
        Some(requester::Requester::Member(_)) => Requester::Cluster,
        None => Requester::Anonymous,
    };
    let (method, request) = match command? {
        Put(request) => ("Put", request.encode_to_vec()),
        DeleteRange(request) => ("DeleteRange", request.encode_to_vec()),
        Txn(request) => ("Txn", request.encode_to_vec()),
        Compaction(request) => ("Compact", request.encode_to_vec()),
        Alarm(request) => ("Alarm", request.encode_to_vec()),
        LeaseGrant(peer::LeaseGrant { id, ttl }) => {
            // As in etcd, only the receiving member asks for a user.
            by = Requester::Cluster;
            ("LeaseGrant", LeaseGrantRequest { id, ttl }.encode_to_vec())
        }
        LeaseRevoke(id) => {
            by = if by == Requester::Anonymous { Requester::admitted() } else { by };
            ("LeaseRevoke", LeaseRevokeRequest { id }.encode_to_vec())
        }
        Auth(auth) => decode_auth(auth.command?, passwords)?,
        MemberAttributes(_) | LeaseCheckpoint(_) | Cluster(_) => return None,
    };
    Some(Command { method, request: Bytes::from(request), by })
}

fn decode_auth(
    command: auth_command::Command,
    passwords: Passwords,
) -> Option<(&'static str, Vec<u8>)> {
    use auth_command::Command::*;
    Some(match command {
        Enable(_) => ("AuthEnable", Vec::new()),
        Disable(_) => ("AuthDisable", Vec::new()),
        Authenticate(_) => return None,
        UserAdd(auth_command::UserAdd { user: name, password, no_password }) => {
            let (password, hashed_password) = password_of(&name, &password, passwords);
            let options = Some(UserAddOptions { no_password });
            (
                "UserAdd",
                AuthUserAddRequest { name, password, options, hashed_password }.encode_to_vec(),
            )
        }
        UserChangePassword(auth_command::UserChangePassword { user: name, password }) => {
            let (password, hashed_password) = password_of(&name, &password, passwords);
            let request = AuthUserChangePasswordRequest { name, password, hashed_password };
            ("UserChangePassword", request.encode_to_vec())
        }
        UserDelete(request) => ("UserDelete", request.encode_to_vec()),
        UserGrantRole(request) => ("UserGrantRole", request.encode_to_vec()),
        UserRevokeRole(request) => ("UserRevokeRole", request.encode_to_vec()),
        RoleAdd(request) => ("RoleAdd", request.encode_to_vec()),
        RoleDelete(request) => ("RoleDelete", request.encode_to_vec()),
        RoleGrantPermission(request) => ("RoleGrantPermission", request.encode_to_vec()),
        RoleRevokePermission(request) => ("RoleRevokePermission", request.encode_to_vec()),
    })
}

/// Finds the password behind a hash. Returns the fields `password` and `hashed_password` of a request.
fn password_of(user: &str, hash: &[u8], passwords: Passwords) -> (String, String) {
    let hash = String::from_utf8_lossy(hash);
    let matches = |password: &&str| {
        matches!(passwords, Passwords::Find) && bcrypt::verify(password, &hash).unwrap_or(false)
    };
    match [user].into_iter().chain(PASSWORDS).find(matches) {
        Some(password) => (password.to_owned(), String::new()),
        None => (String::new(), FOREIGN_HASH.to_owned()),
    }
}
