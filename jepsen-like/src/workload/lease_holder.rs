//! Clients that hold leases: they attach keys, and renew, revoke or abandon leases.

use std::time::Duration;

use super::generate::key;
use super::{Endpoints, Session, StopSign, World};
use crate::dice::Dice;
use crate::history::{Blob, LeaseId, LeaseRequest, LeaseResponse, PutRequest, Request, Response};

const PATIENCE_MS: [u64; 3] = [500, 1_500, 4_000];
/// Maximum number of leases per client.
const LEASES_MAX: usize = 4;
/// The range of lease TTLs in seconds: short enough to expire within a run, and long enough to
/// outlast an election.
const TTL: std::ops::RangeInclusive<u64> = 1..=6;

#[derive(Debug)]
pub struct Holder<W: World> {
    pub session: Session<W>,
    /// The client's number, which seeds its random choices.
    pub number: usize,
    pub members: Endpoints,
    pub keys: usize,
    pub pace: Duration,
}

impl<W: World> Holder<W> {
    /// Sends requests until `stop` is raised.
    pub async fn run(mut self, stop: StopSign) {
        let mut leases: Vec<LeaseId> = Vec::new();
        for count in 0_u64.. {
            let name = format!("holder {} request {count}", self.number);
            let mut dice = self.session.machine().dice(&name);
            self.session.machine().sleep(dice.around(self.pace)).await;
            if stop.is_raised() {
                return;
            }
            self.request(&mut leases, &mut dice).await;
        }
    }

    async fn request(&mut self, leases: &mut Vec<LeaseId>, dice: &mut Dice) {
        let member = self.members.pick(dice);
        let patience = Duration::from_millis(*dice.pick(&PATIENCE_MS));
        let op = self.session.recorder().new_op();
        let Some(lease) = self.lease(leases, dice) else {
            return self.grant(op, member, leases, dice).await;
        };
        let request = match dice.weighted(&[30, 34, 12, 4, 8, 6, 6]) {
            0 => self.put(op, lease, dice),
            1 => Request::Lease(LeaseRequest::KeepAlive { id: lease }),
            2 => Request::Lease(LeaseRequest::TimeToLive { id: lease, keys: dice.percent(60) }),
            3 => Request::Lease(LeaseRequest::List),
            4 => {
                leases.retain(|held| *held != lease);
                Request::Lease(LeaseRequest::Revoke { id: lease })
            }
            5 => {
                // The client abandons the lease: it neither renews nor revokes the lease later.
                leases.retain(|held| *held != lease);
                Request::Lease(LeaseRequest::TimeToLive { id: lease, keys: false })
            }
            _ => return self.grant(op, member, leases, dice).await,
        };
        let response = self.session.call_as(op, member, request, patience).await;
        if let Some(Response::Lease(LeaseResponse::KeepAlive { id, ttl: 0, .. })) = response {
            leases.retain(|held| *held != id);
        }
    }

    /// Chooses a lease: usually one of this client's, sometimes a recent lease of any client. `None` means that the
    /// client must grant a lease first.
    fn lease(&self, leases: &[LeaseId], dice: &mut Dice) -> Option<LeaseId> {
        if dice.percent(15) {
            let known = self.session.recorder().knowledge(|known| known.leases.clone());
            if !known.is_empty() {
                return Some(*dice.pick(&known));
            }
        }
        (!leases.is_empty()).then(|| *dice.pick(leases))
    }

    async fn grant(&mut self, op: u64, member: usize, leases: &mut Vec<LeaseId>, dice: &mut Dice) {
        let ttl = i64::try_from(dice.between(TTL)).unwrap_or(1);
        let id = if dice.percent(50) { own_id(op) } else { 0 };
        let request = Request::Lease(LeaseRequest::Grant { id, ttl });
        let patience = Duration::from_secs(2);
        let response = self.session.call_as(op, member, request, patience).await;
        if let Some(Response::Lease(LeaseResponse::Grant { id, .. })) = response {
            leases.push(id);
        } else if id != 0 && dice.percent(50) {
            // The lease may have been granted despite the error.
            leases.push(id);
        }
        if leases.len() > LEASES_MAX {
            leases.remove(0);
        }
    }

    /// Builds a put that attaches a random key to `lease`. All clients write the same keys, so a key often moves to
    /// another lease or is detached.
    fn put(&self, op: u64, lease: LeaseId, dice: &mut Dice) -> Request {
        let key = key(dice.index(self.keys));
        let value = Blob::from(op.to_string().as_str());
        let prev_kv = dice.percent(30);
        Request::Put(PutRequest { key, value, lease, prev_kv, ..PutRequest::default() })
    }
}

/// Derives a unique lease id from the id of an operation.
pub(super) fn own_id(op: u64) -> LeaseId {
    i64::try_from(op).unwrap_or(i64::MAX)
}

/// Grants `leases` leases back to back, attaches a key to each, and never renews them. Gives up after repeated
/// failures.
pub async fn grant_many<W: World>(
    session: &mut Session<W>,
    members: &Endpoints,
    leases: u64,
    ttl: i64,
) {
    let (mut member, mut failures) = (members.at(0), 0);
    for _ in 0..leases {
        let op = session.recorder().new_op();
        let patience = Duration::from_secs(2);
        let grant = Request::Lease(LeaseRequest::Grant { id: own_id(op), ttl });
        let granted = session.call_as(op, member, grant, patience).await;
        let Some(Response::Lease(LeaseResponse::Grant { id, .. })) = granted else {
            failures += 1;
            if failures > 3 * members.count() {
                return;
            }
            member = members.after(member);
            session.machine().sleep(Duration::from_millis(50)).await;
            continue;
        };
        let op = session.recorder().new_op();
        let key = Blob::from(format!("e{id:06}").as_str());
        let value = Blob::from(op.to_string().as_str());
        let put = PutRequest { key, value, lease: id, ..PutRequest::default() };
        session.call_as(op, member, Request::Put(put), patience).await;
    }
}
