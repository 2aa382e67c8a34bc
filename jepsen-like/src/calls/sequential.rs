//! Judges a real server, whose log is not visible. One caller sends one call after the other, so its successful calls
//! are the log. Run against etcd, this validates the model.

use std::slice;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_api::authpb::permission;
use detcd_api::etcdserverpb::*;
use prost::Message;
use prost_reflect::{DynamicMessage, Value};

use super::caller::Caller;
use super::methods::named;
use super::record::decode;
use super::{Calls, Entry, Limits, Log, Options, Position, Prediction, Problem, Timeline, check};
use crate::model::{Command, Requester, Span, Store};
use crate::workload::{Endpoints, Recorder, WINDOW_BYTES, World};

#[derive(Clone, Default)]
struct OwnLog(Arc<Mutex<Timeline>>);

impl OwnLog {
    fn lock(&self) -> MutexGuard<'_, Timeline> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log for OwnLog {
    fn position(&self, _member: usize) -> Position {
        let index = self.lock().entries().len() as u64;
        Position { time: index, local: index, committed: index, confirmations: 0 }
    }

    fn look<T>(&self, look: impl FnOnce(&Store) -> T) -> T {
        look(self.lock().store())
    }

    fn predict(&self, commands: &[Command]) -> Prediction {
        self.lock().predict(commands)
    }

    fn succeeded(&self, mut command: Command, response: &[u8]) {
        let mut timeline = self.lock();
        let revision = match command.method {
            "Put" | "DeleteRange" | "Txn" | "LeaseRevoke" | "Unlock" | "Proclaim" | "Resign" => {
                decode::<AuthEnableResponse>(response).header.unwrap_or_default().revision
            }
            _ => timeline.store().keys.revision(),
        };
        // The server's log is not visible, so the model learns the members from the first `MemberList`.
        if command.method == "MemberList" && timeline.store().tables.members.is_empty() {
            command = Command::conf_change(decode::<MemberListResponse>(response).members);
        }
        let index = timeline.entries().len() as u64 + 1;
        timeline.push(Entry { index, time: index, revision, command: Some(command) });
    }
}

/// Whether etcd answers this request differently from the model. For example, it omits the leases for `keys_only`.
fn is_known_difference(command: &Command, store: &Store) -> bool {
    /// Go sorts longer lists with an unstable algorithm.
    const STABLE_SORT_MAX: usize = 12;
    has_field(command, "keysOnly")
        || (has_field(command, "sortTarget")
            && store.keys.span_at(&Span::everything(), i64::MAX).count() > STABLE_SORT_MAX)
        || has_other_rules_for_accounts(command, store)
}

/// Whether etcd's rules for users and permissions differ from the model's for this request:
///
/// - It ignores `hashedPassword`, and stores an unknown permission type.
/// - If a role has two permissions for one key, it lists a repeated grant twice.
/// - Its check of the permission for an empty range depends on the shape of an internal tree.
pub fn has_other_rules_for_accounts(command: &Command, store: &Store) -> bool {
    let accounts = &store.tables.accounts;
    if command.method == "RoleGrantPermission" {
        let AuthRoleGrantPermissionRequest { name, perm } = command.request();
        let of_role = accounts.grants().into_iter().filter(|it| it.role.as_ref() == Some(&name));
        let (new, mut known) = (perm.unwrap_or_default(), of_role.filter_map(|it| it.permission));
        if permission::Type::try_from(new.perm_type).is_err()
            || known
                .any(|(key, end, _)| key.as_bytes() == new.key && end.as_bytes() != new.range_end)
        {
            return true;
        }
    }
    let request = DynamicMessage::decode(named(command.method).input(), &command.request[..]);
    has_field(command, "hashedPassword")
        || (accounts.is_enabled && request.is_ok_and(|it| has_empty_range(&it)))
}

fn has_field(command: &Command, name: &str) -> bool {
    check::json(named(command.method).input(), &command.request).contains(&format!("\"{name}"))
}

fn has_empty_range(message: &DynamicMessage) -> bool {
    let bytes = |name| message.get_field_by_name(name).and_then(|it| it.as_bytes().cloned());
    let range = bytes("key").zip(bytes("range_end"));
    let values = message.fields().flat_map(|(_, it)| it.as_list().unwrap_or(slice::from_ref(it)));
    range.is_some_and(|(key, end)| end[..] > [0][..] && end <= key)
        || values.filter_map(Value::as_message).any(has_empty_range)
}

/// Sends up to `count` random calls to member 1 of a new cluster that has no other client.
///
/// # Errors
///
/// The first answer that differs from the model's.
pub async fn run<W: World>(machine: W, count: usize) -> Result<Calls, Problem> {
    let (log, calls) = (OwnLog::default(), Calls::default());
    let caller = Caller {
        machine: machine.clone(),
        log: log.clone(),
        calls: calls.clone(),
        recorder: Recorder::new(|| std::time::Duration::ZERO),
        members: Endpoints::new([1]),
        // This log would lack the expiry of a lease.
        limits: Limits {
            may_disable_auth: true,
            may_raise_alarms: true,
            ttl_min: 3_600,
            ..Limits::default()
        },
        certificate: None,
    };
    let lost =
        |summary: &str| Problem { period: 0..0, summary: summary.into(), details: String::new() };
    let route =
        caller.connect(1, WINDOW_BYTES).await.ok_or_else(|| lost("there is no connection"))?;
    let (weights, mut dice) = (caller.weights(), machine.dice("sequential caller"));
    let root = || "root".to_owned();
    let set_up = [
        ("MemberList", Vec::new()),
        ("UserAdd", AuthUserAddRequest::new("root", "root").encode_to_vec()),
        ("UserGrantRole", AuthUserGrantRoleRequest { user: root(), role: root() }.encode_to_vec()),
    ];
    let mut set_up = set_up.into_iter().map(|(name, it)| (named(name), it.into(), None));
    for _ in 0..count {
        let (method, request, user) =
            set_up.next().unwrap_or_else(|| caller.chooser().draw(&weights, &mut dice));
        let command =
            Command { method: method.name(), request: request.clone(), by: Requester::Cluster };
        if log.look(|store| is_known_difference(&command, store)) {
            continue;
        }
        let credential = caller.credential(&route, user, &mut dice).await;
        let sent = caller.send(&route, method, request, credential, 20 * caller.patience()).await;
        sent.ok_or_else(|| lost(&format!("{} gets no answer", method.name())))?;
    }
    check(&log.lock(), &calls, &Options::default()).map_or(Ok(calls), Err)
}
