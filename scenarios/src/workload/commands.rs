//! Converts clients' requests and the commands in members' logs to the same form, so that each log entry can be matched
//! with its request.

use detcd_api::etcdserverpb::{self as rpc, request_op};
use detcd_api::peer::{self, command::Command, requester::Requester};
use jepsen_like::history::{
    Blob, LeaseChange, LeaseId, LockRequest, Operation, Outcome, Request, lock_key,
};
use jepsen_like::workload::convert::{bytes, delete_range, put, txn};
use prost::Message as _;

/// Returns the commands that an operation may have added to the log, in the form that [`proposed`] returns. Empty for
/// requests that create no revision, and for lease requests, which are reported separately.
pub(crate) fn commands(operation: &Operation<'_>) -> Vec<Vec<u8>> {
    let command = match operation.request {
        Request::Put(request) => Command::Put(put(request)),
        Request::DeleteRange(request) => Command::DeleteRange(delete_range(request)),
        Request::Txn(request) => Command::Txn(txn(request)),
        Request::Lock(request) => {
            let is_successful = matches!(operation.outcome, Outcome::Ok(_));
            return lock_commands(request, is_successful).into_iter().map(normalized).collect();
        }
        Request::Range(_) | Request::Compact(_) | Request::Lease(_) => return Vec::new(),
    };
    vec![normalized(command)]
}

/// Converts an applied command to the forms that [`commands`] may return for it, the exact form first. Empty unless it
/// is a put, a deletion or a transaction.
pub(crate) fn proposed(bytes: &[u8]) -> Vec<Vec<u8>> {
    let Some((command, _)) = decode(bytes) else { return Vec::new() };
    match command {
        Command::Txn(txn) => {
            let bare = guarded_write(&txn).cloned().map(bare_txn);
            [Command::Txn(txn)].into_iter().chain(bare).map(normalized).collect()
        }
        Command::Put(_) | Command::DeleteRange(_) => vec![normalized(command)],
        Command::Compaction(_)
        | Command::MemberAttributes(_)
        | Command::Auth(_)
        | Command::Alarm(_)
        | Command::LeaseGrant(_)
        | Command::LeaseRevoke(_)
        | Command::LeaseCheckpoint(_)
        | Command::Cluster(_) => Vec::new(),
    }
}

fn normalized(mut command: Command) -> Vec<u8> {
    match &mut command {
        Command::Txn(txn) => forget_what_to_return(txn),
        Command::DeleteRange(delete) => delete.prev_kv = false,
        _ => {}
    }
    // The requester is left out, because equal requests of different users must give the same bytes.
    peer::Command { command: Some(command), requester: None }.encode_to_vec()
}

/// Clears the flags that only concern the response, because the log need not contain them.
fn forget_what_to_return(txn: &mut rpc::TxnRequest) {
    use rpc::request_op::Request;
    for op in txn.success.iter_mut().chain(&mut txn.failure) {
        match &mut op.request {
            Some(Request::RequestRange(range)) => {
                (range.serializable, range.count_only) = (false, false);
            }
            Some(Request::RequestPut(put)) => put.prev_kv = false,
            Some(Request::RequestDeleteRange(delete)) => delete.prev_kv = false,
            Some(Request::RequestTxn(nested)) => forget_what_to_return(nested),
            None => {}
        }
    }
}

/// The first operation of `txn`, if it writes a key after one comparison of that key's creation revision. All
/// transactions of locks and elections have this form, and their clients may not know the compared revision.
fn guarded_write(txn: &rpc::TxnRequest) -> Option<&rpc::RequestOp> {
    let ([compare], Some(op)) = (&txn.compare[..], txn.success.first()) else { return None };
    let key = match op.request.as_ref()? {
        request_op::Request::RequestPut(put) => &put.key,
        request_op::Request::RequestDeleteRange(delete) => &delete.key,
        _ => return None,
    };
    (compare.key == key && compare.target() == rpc::compare::CompareTarget::Create).then_some(op)
}

fn bare_txn(op: impl Into<rpc::RequestOp>) -> Command {
    Command::Txn(rpc::TxnRequest { success: vec![op.into()], ..Default::default() })
}

/// The lock or election service creates the caller's key, and deletes it again if the call fails.
fn lock_commands(request: &LockRequest, is_successful: bool) -> Vec<Command> {
    let delete = |key: &Blob| rpc::DeleteRangeRequest::key(bytes(key));
    match *request {
        LockRequest::Lock { ref name, lease } => {
            let key = lock_key(name, lease);
            let entry = bare_txn(rpc::PutRequest { key: bytes(&key), lease, ..Default::default() });
            let cleanups = [Command::DeleteRange(delete(&key)), bare_txn(delete(&key))];
            [entry].into_iter().chain(cleanups.into_iter().filter(|_| !is_successful)).collect()
        }
        LockRequest::Unlock { ref key } => vec![Command::DeleteRange(delete(key))],
    }
}

/// Also returns whether a member has proposed the command by itself.
fn decode(entry: &[u8]) -> Option<(Command, bool)> {
    let peer::Command { command, requester } = peer::Command::decode(entry).ok()?;
    Some((command?, matches!(requester.and_then(|it| it.requester), Some(Requester::Member(_)))))
}

/// If an applied command grants, revokes or expires a lease, returns the lease ID and the kind of change.
pub(crate) fn lease_change(command: &[u8]) -> Option<(LeaseId, LeaseChange)> {
    match decode(command)? {
        (Command::LeaseGrant(grant), _) => Some((grant.id, LeaseChange::Granted)),
        (Command::LeaseRevoke(lease), true) => Some((lease, LeaseChange::Expired)),
        (Command::LeaseRevoke(lease), false) => Some((lease, LeaseChange::Revoked)),
        _ => None,
    }
}

/// If the command raises or clears an alarm, returns the alarm's type and member, and whether the alarm is raised.
pub(crate) fn alarm_change(command: &[u8]) -> Option<((rpc::AlarmType, u64), bool)> {
    let Command::Alarm(alarm) = decode(command)?.0 else { return None };
    let is_raised = alarm.action() == rpc::alarm_request::AlarmAction::Activate;
    Some(((alarm.alarm(), alarm.member_id), is_raised))
}

/// If the command publishes a member's name, returns the member's id.
pub(crate) fn published_member(command: &[u8]) -> Option<u64> {
    match decode(command)?.0 {
        Command::MemberAttributes(member) if !member.name.is_empty() => Some(member.id),
        _ => None,
    }
}

pub(crate) fn is_compaction(command: &[u8]) -> bool {
    matches!(decode(command), Some((Command::Compaction(_), _)))
}

/// If the command is an automatic compaction by the leader, returns its revision.
pub(crate) fn automatic_compaction(command: &[u8]) -> Option<i64> {
    let (Command::Compaction(compaction), true) = decode(command)? else { return None };
    Some(compaction.revision)
}
