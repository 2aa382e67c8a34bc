//! The model of a whole store: keys, leases, locks, elections, alarms, members, users and permissions.
//!
//! It takes requests in their wire format, and knows the right answer to each.

mod accounts;
mod alarms;
mod key_requests;
mod keys;
mod leases;
mod locks;
mod members;
mod reply;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use detcd_api::Error;
use detcd_api::authpb::permission::Type::Read;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{AlarmType, WatchRequest};
use prost::Message;

pub use self::accounts::{Accounts, Grant};
use self::key_requests::blob;
pub(crate) use self::members::is_from_proxy;
pub(crate) use self::reply::Answer;
use self::reply::{any, refuse};
use super::{Change, State};

const FOR_ROOT: [&str; 10] = [
    "MemberAdd",
    "MemberRemove",
    "MemberUpdate",
    "MemberPromote",
    "Defragment",
    "Hash",
    "HashKV",
    "Snapshot",
    "MoveLeader",
    "Downgrade",
];
const FOR_USERS: [&str; 3] = ["MemberList", "Status", "Observe"];

/// Who sends a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Requester {
    Anonymous,
    User {
        name: String,
        /// Keys are closed to the user after this auth revision.
        auth_revision: u64,
    },
    /// The cluster itself, which needs no permission.
    Cluster,
}

impl Requester {
    /// A user whose credentials are never outdated.
    pub fn user(name: &str) -> Self {
        Self::User { name: name.to_owned(), auth_revision: u64::MAX }
    }

    /// An anonymous client that a member has admitted before authentication was enabled. It has no permission.
    pub fn admitted() -> Self {
        Self::user("")
    }

    pub fn name(&self) -> Option<&str> {
        match self {
            Self::User { name, .. } => Some(name.as_str()).filter(|name| !name.is_empty()),
            Self::Anonymous | Self::Cluster => None,
        }
    }
}

/// A request for the model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    /// The name of a gRPC method, such as `Put`.
    pub method: &'static str,
    pub request: bytes::Bytes,
    pub by: Requester,
}

impl Command {
    /// A request that needs no permission.
    pub fn of_cluster(method: &'static str, request: &impl Message) -> Self {
        Self { method, request: request.encode_to_vec().into(), by: Requester::Cluster }
    }

    /// # Panics
    ///
    /// If `T` is not the request of the method.
    pub fn request<T: Message + Default>(&self) -> T {
        T::decode(self.request.clone()).expect("the request fits its method")
    }
}

/// The state beside the keys. Clones are cheap.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tables {
    /// The granted TTL of each lease.
    pub leases: Arc<BTreeMap<i64, i64>>,
    pub accounts: Arc<Accounts>,
    /// Each active alarm, with the id of its member.
    pub alarms: BTreeSet<(AlarmType, u64)>,
    /// Whether each member votes, by its id. Empty until the log shows a membership.
    pub members: Arc<BTreeMap<u64, bool>>,
}

/// What a command changes. Two commands with equal effects are interchangeable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Effect {
    changes: Vec<Change>,
    compacted: i64,
    pub(crate) tables: Tables,
}

/// The default is a new cluster.
#[derive(Debug, Clone, Default)]
pub struct Store {
    pub keys: State,
    pub tables: Tables,
}

impl Store {
    /// Executes a command. A refused one changes nothing.
    pub fn apply(&mut self, command: &Command) {
        drop(self.execute(command));
    }

    /// Executes a command, and compares a store's encoded response or its error with the right answer.
    ///
    /// # Errors
    ///
    /// Describes the difference.
    pub fn judge(&mut self, command: &Command, given: Result<&[u8], Error>) -> Result<(), String> {
        match (self.execute(command), given) {
            (Ok(compare), Ok(response)) => compare(response),
            (Err(reasons), Err(error)) if reasons.contains(&error) => Ok(()),
            (right, given) => {
                reply::same("the refusal", &right.err(), &given.err().map(|error| vec![error]))
            }
        }
    }

    /// The errors with which a store may refuse the command now.
    pub fn refusals(&mut self, command: &Command) -> Vec<Error> {
        self.predict(command).0.err().unwrap_or_default()
    }

    /// Whether the last command would change the state after the others, or why it would be refused.
    pub(crate) fn predict_last(&mut self, commands: &[Command]) -> Result<bool, Error> {
        let (last, earlier) = commands.split_last().expect("there is a command");
        let (savepoint, tables) = (self.keys.mark(), self.tables.clone());
        earlier.iter().for_each(|command| self.apply(command));
        let (answer, effect) = self.predict(last);
        self.keys.undo_to(savepoint);
        self.tables = tables;
        answer.map(|_| effect.is_some()).map_err(|reasons| reasons[0])
    }

    /// Returns the right answer to a command, and its effect if it has one. The state stays as it is.
    pub(crate) fn predict(&mut self, command: &Command) -> (Answer, Option<Effect>) {
        let (savepoint, tables) = (self.keys.mark(), self.tables.clone());
        let length = self.keys.changes().len();
        let answer = self.execute(command);
        let effect = (self.keys.mark() != savepoint || self.tables != tables).then(|| Effect {
            changes: self.keys.changes()[length..].to_vec(),
            compacted: self.keys.compacted(),
            tables: std::mem::replace(&mut self.tables, tables),
        });
        self.keys.undo_to(savepoint);
        (answer, effect)
    }

    fn execute(&mut self, command: &Command) -> Answer {
        let accounts = &self.tables.accounts;
        match command.method {
            "Range" => self.range(command),
            "RangeStream" => self.range_stream(command),
            "Put" => self.put(command),
            "DeleteRange" => self.delete_range(command),
            "Txn" => self.txn(command),
            "Compact" => self.compact(command),
            "Alarm" => self.alarm(command),
            "LeaseGrant" => self.lease_grant(command),
            "LeaseRevoke" => self.lease_revoke(command),
            "LeaseKeepAlive" => self.lease_keep_alive(command),
            "LeaseTimeToLive" => self.lease_time_to_live(command),
            "LeaseLeases" => self.lease_leases(command),
            "Watch" => self.watch(command),
            "AuthStatus" => accounts.status(),
            "Authenticate" => accounts.authenticate(command),
            "UserGet" => accounts.user_get(command),
            "UserList" => accounts.user_list(command),
            "RoleGet" => accounts.role_get(command),
            "RoleList" => accounts.role_list(command),
            "Lock" | "Campaign" => self.wait_for_turn(command),
            "Unlock" => self.unlock(command),
            "Proclaim" => self.proclaim(command),
            "Resign" => self.resign(command),
            "Leader" => self.leader(command),
            "Status" => self.status(command),
            members::CONF_CHANGE => self.conf_change(command),
            "MemberList" => self.member_list(command),
            "MemberRemove" | "MemberUpdate" | "MemberPromote" | "MoveLeader" => {
                self.call_about_member(command)
            }
            method if FOR_ROOT.contains(&method) => {
                refuse([accounts.needs_root(&command.by)]).map(|()| any())
            }
            method if FOR_USERS.contains(&method) => {
                refuse([accounts.needs_user(&command.by)]).map(|()| any())
            }
            method if Self::changes_accounts(method) => {
                Arc::make_mut(&mut self.tables.accounts).change(command).map(|()| any())
            }
            _ => Ok(any()),
        }
    }

    /// Knows only the permission. The checker of watch streams judges the rest.
    fn watch(&self, command: &Command) -> Answer {
        let WatchRequest { request_union } = command.request();
        let Some(RequestUnion::CreateRequest(create)) = request_union else { return Ok(any()) };
        let (key, end) = (blob(&create.key), blob(&create.range_end));
        refuse([self.tables.accounts.needs(&command.by, Read, &key, &end)]).map(|()| any())
    }

    pub(crate) fn changes_accounts(method: &str) -> bool {
        let is_of_accounts = ["Auth", "User", "Role"].iter().any(|it| method.starts_with(it));
        is_of_accounts && !["Get", "List", "Status", "cate"].iter().any(|it| method.ends_with(it))
    }

    /// Whether the model knows every reason to refuse this method. Of the others, it knows at least who may call them.
    pub(crate) fn knows_refusals(method: &str) -> bool {
        let others = ["Check", "List", "Watch", "Lock", "Campaign"];
        ![&FOR_ROOT[..], &FOR_USERS, &others].iter().any(|it| it.contains(&method))
    }

    fn refused_by(&self, alarm: AlarmType, error: Error) -> Option<Error> {
        self.tables.alarms.iter().any(|(active, _)| *active == alarm).then_some(error)
    }
}
