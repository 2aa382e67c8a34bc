//! Clients that compete for locks, write while they hold them, and sometimes pause until their
//! lease has expired. The same clients can be candidates and leaders in elections.

use std::time::Duration;

use super::lease_holder::own_id;
use super::{Endpoints, Session, StopSign, World};
use crate::dice::Dice;
use crate::history::{
    Blob, Compare, CompareResult, CompareTarget, DeleteRangeRequest, LeaseId, LeaseRequest,
    LeaseResponse, LockRequest, LockResponse, PutRequest, RangeRequest, Request, RequestOp,
    Response, TxnRequest, lock_prefix,
};

const PATIENCE: Duration = Duration::from_secs(2);
/// Number of locks, and number of elections. Both are small, so that clients compete.
const LOCKS: u64 = 2;
const LOCK_PREFIX: &str = "job";
const ELECTION_PREFIX: &str = "ballot";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wanted {
    Lock,
    /// Leadership in an election. The client's session must be created with [`Session::electing`].
    Election,
}

/// Picks the name of an election. The name sorts before the keys that other clients write, so their deletions of
/// open-ended ranges cannot remove the election's keys.
pub(super) fn election(dice: &mut Dice) -> Blob {
    Blob::from(format!("{ELECTION_PREFIX}{}", dice.below(LOCKS)).as_str())
}

/// Whether a [`Locker`] may use this name for a lock or an election.
pub(crate) fn is_locker_name(name: &[u8]) -> bool {
    [LOCK_PREFIX, ELECTION_PREFIX].iter().any(|it| name.starts_with(it.as_bytes()))
}

#[derive(Debug)]
pub struct Locker<W: World> {
    pub session: Session<W>,
    /// The client's number, which seeds its random choices.
    pub number: usize,
    pub members: Endpoints,
    pub pace: Duration,
    pub wanted: Wanted,
}

/// A lock that the client believes it owns.
struct Owned {
    name: Blob,
    key: Blob,
    lease: LeaseId,
    ttl: i64,
    /// The fencing token: the create revision of the lock's key.
    token: i64,
}

impl<W: World> Locker<W> {
    /// Acquires and releases locks until `stop` is raised.
    pub async fn run(mut self, stop: StopSign) {
        for count in 0_u64.. {
            let who = match self.wanted {
                Wanted::Lock => "locker",
                Wanted::Election => "elector",
            };
            let name = format!("{who} {} round {count}", self.number);
            let mut dice = self.session.machine().dice(&name);
            self.session.machine().sleep(dice.around(self.pace)).await;
            if stop.is_raised() {
                return;
            }
            if let Some(owned) = self.acquire(&mut dice).await {
                self.write(&owned, &mut dice, &stop).await;
                if dice.percent(30) {
                    self.evict_rival(&owned, &mut dice).await;
                }
                self.give_back(&owned, &mut dice).await;
            }
        }
    }

    async fn call(&mut self, request: Request, dice: &mut Dice) -> Option<Response> {
        self.call_for(request, PATIENCE, dice).await
    }

    async fn call_for(
        &mut self,
        request: Request,
        patience: Duration,
        dice: &mut Dice,
    ) -> Option<Response> {
        let member = self.members.pick(dice);
        self.session.call(member, request, patience).await
    }

    async fn acquire(&mut self, dice: &mut Dice) -> Option<Owned> {
        let id = own_id(self.session.recorder().new_op());
        let ttl = i64::try_from(dice.between(2..=5)).unwrap_or(2);
        let grant = Request::Lease(LeaseRequest::Grant { id, ttl });
        let granted = self.call(grant, dice).await?;
        let Response::Lease(LeaseResponse::Grant { id: lease, ttl, .. }) = granted else {
            return None;
        };
        let name = match self.wanted {
            Wanted::Lock => Blob::from(format!("{LOCK_PREFIX}{}", dice.below(LOCKS)).as_str()),
            Wanted::Election => election(dice),
        };
        let patience = dice.millis(500..=6_000);
        let lock = Request::Lock(LockRequest::Lock { name: name.clone(), lease });
        let locked = self.call_for(lock, patience, dice).await?;
        let Response::Lock(LockResponse::Lock { key, .. }) = locked else { return None };
        let get = RangeRequest { key: key.clone(), ..RangeRequest::default() };
        let Response::Range(found) = self.call(Request::Range(get), dice).await? else {
            return None;
        };
        let token = found.kvs.first()?.create_revision;
        Some(Owned { name, key, lease, ttl, token })
    }

    async fn write(&mut self, owned: &Owned, dice: &mut Dice, stop: &StopSign) {
        for _ in 0..dice.below(6) {
            if stop.is_raised() {
                return;
            }
            if dice.percent(10) {
                // Simulate a process pause longer than the TTL; the client still believes that it owns the lock.
                let away = Duration::from_secs(owned.ttl.unsigned_abs()) + dice.millis(100..=2_500);
                self.session.machine().sleep(away).await;
            } else if dice.percent(60) {
                let renew = Request::Lease(LeaseRequest::KeepAlive { id: owned.lease });
                self.call(renew, dice).await;
            }
            let op = self.session.recorder().new_op();
            let request = match self.wanted {
                Wanted::Election if dice.percent(50) => proclamation(owned, op),
                Wanted::Lock | Wanted::Election => guarded_put(owned, op),
            };
            let member = self.members.pick(dice);
            self.session.call_as(op, member, request, PATIENCE).await;
            self.session.machine().sleep(dice.around(self.pace)).await;
        }
    }

    /// Revokes the lease of a client that waits for the same lock. Few runs last until such a lease expires.
    async fn evict_rival(&mut self, owned: &Owned, dice: &mut Dice) -> Option<Response> {
        let range_end = Blob::from([owned.name.as_bytes(), b"0"].concat());
        let list = RangeRequest { key: lock_prefix(&owned.name), range_end, ..Default::default() };
        let Response::Range(mut found) = self.call(Request::Range(list), dice).await? else {
            return None;
        };
        found.kvs.retain(|kv| kv.key != owned.key && kv.lease != 0);
        let id = found.kvs.get(dice.index(found.kvs.len()))?.lease;
        self.call(Request::Lease(LeaseRequest::Revoke { id }), dice).await
    }

    async fn give_back(&mut self, owned: &Owned, dice: &mut Dice) {
        if dice.percent(85) {
            let request = match self.wanted {
                Wanted::Lock => Request::Lock(LockRequest::Unlock { key: owned.key.clone() }),
                Wanted::Election => resignation(owned),
            };
            self.call(request, dice).await;
        }
        if dice.percent(50) {
            self.call(Request::Lease(LeaseRequest::Revoke { id: owned.lease }), dice).await;
        }
    }
}

/// Builds a transaction that writes a key only if the client still owns the lock.
fn guarded_put(owned: &Owned, op: u64) -> Request {
    let key = Blob::from([b"guarded-", owned.name.as_bytes()].concat());
    let value = Blob::from(op.to_string().as_str());
    while_owned(owned, RequestOp::Put(PutRequest { key, value, ..PutRequest::default() }))
}

/// Builds the transaction that is equivalent to `Proclaim`: it puts a new value into the leader's key.
fn proclamation(owned: &Owned, op: u64) -> Request {
    let value = Blob::from(op.to_string().as_str());
    let (key, lease) = (owned.key.clone(), owned.lease);
    while_owned(owned, RequestOp::Put(PutRequest { key, value, lease, ..PutRequest::default() }))
}

/// Builds the transaction that is equivalent to `Resign`: it deletes the leader's key.
fn resignation(owned: &Owned) -> Request {
    let key = owned.key.clone();
    let delete = DeleteRangeRequest { key, ..DeleteRangeRequest::default() };
    while_owned(owned, RequestOp::DeleteRange(delete))
}

fn while_owned(owned: &Owned, op: RequestOp) -> Request {
    Request::Txn(TxnRequest {
        compare: vec![Compare {
            key: owned.key.clone(),
            range_end: Blob::default(),
            result: CompareResult::Equal,
            target: CompareTarget::Create(owned.token),
        }],
        success: vec![op],
        failure: Vec::new(),
    })
}
