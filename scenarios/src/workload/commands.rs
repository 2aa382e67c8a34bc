//! Converts clients' requests and the commands in members' logs to the same form, so that each log entry can be matched
//! with its request.

use bytes::Bytes;
use detcd_api::etcdserverpb::{self as rpc, request_op};
use detcd_api::peer::{self, command::Command};
use jepsen_like::history::{
    Blob, LeaseChange, LeaseId, LockRequest, Operation, Outcome, Request, lock_key, lock_prefix,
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
    let Some(command) = peer::Command::decode(bytes).ok().and_then(|it| it.command) else {
        return Vec::new();
    };
    match command {
        Command::Txn(txn) => {
            let resigned = resigned_key(&txn).map(|key| resignation(&key));
            [Command::Txn(txn)].into_iter().chain(resigned).map(normalized).collect()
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

/// Returns the key if `txn` looks like the resignation of an election candidate. A client whose call ended early never
/// learned the compared revision, so its request can be matched with the log entry only by the key.
fn resigned_key(txn: &rpc::TxnRequest) -> Option<Blob> {
    if let ([compare], [op], []) = (&txn.compare[..], &txn.success[..], &txn.failure[..])
        && let Some(request_op::Request::RequestDeleteRange(deleted)) = &op.request
        && *compare == created(deleted.key.clone(), created_revision(compare))
    {
        return Some(Blob::from(deleted.key.as_ref()));
    }
    None
}

fn created_revision(compare: &rpc::Compare) -> i64 {
    match compare.target_union {
        Some(rpc::compare::TargetUnion::CreateRevision(revision)) => revision,
        _ => 0,
    }
}

/// Returns the commands that the lock or election service may propose for a request. The service creates the caller's
/// key, and deletes it again if the call fails.
fn lock_commands(request: &LockRequest, is_successful: bool) -> Vec<Command> {
    match request {
        LockRequest::Lock { name, lease } => {
            let key = lock_key(name, *lease);
            let mut commands = vec![claim(name, &key, *lease), entry(name, *lease)];
            if !is_successful {
                commands.extend([deletion(&key), resignation(&key)]);
            }
            commands
        }
        LockRequest::Unlock { key } => vec![deletion(key)],
    }
}

fn deletion(key: &Blob) -> Command {
    Command::DeleteRange(rpc::DeleteRangeRequest { key: bytes(key), ..Default::default() })
}

/// The transaction with which the election service deletes a candidate's key after a failed `Campaign` call.
fn resignation(key: &Blob) -> Command {
    let delete = rpc::DeleteRangeRequest { key: bytes(key), ..Default::default() };
    let delete = request_op::Request::RequestDeleteRange(delete);
    Command::Txn(rpc::TxnRequest {
        compare: vec![created(bytes(key), 0)],
        success: vec![rpc::RequestOp { request: Some(delete) }],
        failure: Vec::new(),
    })
}

/// Compares a key's creation revision, which is 0 if the key does not exist.
fn created(key: Bytes, revision: i64) -> rpc::Compare {
    use rpc::compare::{CompareResult, CompareTarget, TargetUnion};
    rpc::Compare {
        key,
        result: CompareResult::Equal.into(),
        target: CompareTarget::Create.into(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

/// Builds the transaction that writes the key if it does not exist, and reads the owner of the lock.
fn claim(name: &Blob, key: &Blob, lease: LeaseId) -> Command {
    use rpc::range_request::{SortOrder, SortTarget};
    let op = |request| rpc::RequestOp { request: Some(request) };
    let prefix = lock_prefix(name);
    let mut end = prefix.as_bytes().to_vec();
    end.last_mut().into_iter().for_each(|last| *last += 1);
    let owner = op(request_op::Request::RequestRange(rpc::RangeRequest {
        key: bytes(&prefix),
        range_end: end.into(),
        limit: 1,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..Default::default()
    }));
    let put = rpc::PutRequest { key: bytes(key), lease, ..Default::default() };
    let get = rpc::RangeRequest { key: bytes(key), ..Default::default() };
    Command::Txn(rpc::TxnRequest {
        compare: vec![created(bytes(key), 0)],
        success: vec![op(request_op::Request::RequestPut(put)), owner.clone()],
        failure: vec![op(request_op::Request::RequestRange(get)), owner],
    })
}

/// If an applied command grants, revokes or expires a lease, returns the lease ID and the kind of change.
pub(crate) fn lease_change(command: &[u8]) -> Option<(LeaseId, LeaseChange)> {
    use peer::requester::Requester;
    let command = peer::Command::decode(command).ok()?;
    let by = command.requester.and_then(|by| by.requester);
    match command.command? {
        Command::LeaseGrant(grant) => Some((grant.id, LeaseChange::Granted)),
        Command::LeaseRevoke(lease) => {
            let expired = matches!(by, Some(Requester::Member(_)));
            let change = if expired { LeaseChange::Expired } else { LeaseChange::Revoked };
            Some((lease, change))
        }
        _ => None,
    }
}

/// If the command raises or clears an alarm, returns the alarm's type and member, and whether the alarm is raised.
pub(crate) fn alarm_change(command: &[u8]) -> Option<((rpc::AlarmType, u64), bool)> {
    let Command::Alarm(alarm) = peer::Command::decode(command).ok()?.command? else { return None };
    let is_raised = alarm.action() == rpc::alarm_request::AlarmAction::Activate;
    Some(((alarm.alarm(), alarm.member_id), is_raised))
}

/// If the command publishes a member's name, returns the member's id.
pub(crate) fn published_member(command: &[u8]) -> Option<u64> {
    match peer::Command::decode(command).ok()?.command? {
        Command::MemberAttributes(member) if !member.name.is_empty() => Some(member.id),
        _ => None,
    }
}

pub(crate) fn is_compaction(command: &[u8]) -> bool {
    peer::Command::decode(command)
        .is_ok_and(|it| matches!(it.command, Some(Command::Compaction(_))))
}

/// If the command is an automatic compaction by the leader, returns its revision.
pub(crate) fn automatic_compaction(command: &[u8]) -> Option<i64> {
    let command = peer::Command::decode(command).ok()?;
    let by = command.requester.and_then(|by| by.requester);
    match (command.command?, by) {
        (Command::Compaction(compaction), Some(peer::requester::Requester::Member(_))) => {
            Some(compaction.revision)
        }
        _ => None,
    }
}

/// The transaction with which the election service creates a candidate's key, or reads the key if it exists.
fn entry(name: &Blob, lease: LeaseId) -> Command {
    let op = |request| rpc::RequestOp { request: Some(request) };
    let key = bytes(&lock_key(name, lease));
    let put = rpc::PutRequest { key: key.clone(), lease, ..Default::default() };
    let get = rpc::RangeRequest { key: key.clone(), ..Default::default() };
    Command::Txn(rpc::TxnRequest {
        compare: vec![created(key, 0)],
        success: vec![op(request_op::Request::RequestPut(put))],
        failure: vec![op(request_op::Request::RequestRange(get))],
    })
}
