//! Tracks when leases expire on the leader, and decides which leases to revoke, renew or checkpoint. This module is
//! synchronous and does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_machine::LeaseCheckpoint;
use openraft_rt::Instant;

/// The deadlines of all leases. Empty, and without a term, unless this member is the leader.
#[derive(Debug)]
pub(super) struct ExpiryQueue<I> {
    term: Option<u64>,
    leases: BTreeMap<i64, TrackedLease<I>>,
    /// Lease ids, ordered by when to revoke them: at expiry, or at the retry time after a failed revocation.
    due: BTreeSet<(I, i64)>,
    /// The leases that need a checkpoint, sorted by the time of their next checkpoint.
    checkpoints: BTreeSet<(I, i64)>,
    checkpoint_interval: Duration,
}

#[derive(Debug)]
struct TrackedLease<I> {
    ttl: i64,
    expires_at: I,
    /// The time under which the lease is listed in `due`; `None` while a revocation is in progress.
    due_at: Option<I>,
    /// Whether a revocation of the lease was proposed. After that, the lease can never be renewed.
    ending: bool,
    checkpoint_at: Option<I>,
    /// Whether a checkpoint is in progress.
    checkpointing: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Renewal {
    /// The lease has its full TTL again.
    Renewed,
    /// The lease has expired and is about to be revoked, or its checkpoint is being replicated. Try again later.
    Wait,
    /// The lease has no deadline in the expiry queue.
    Unknown,
    /// This member is not the leader in the given term.
    NotLeader,
}

/// A peer can forward any TTL, so this limit keeps deadlines from overflowing. It exceeds the TTLs of clients.
const SECONDS_MAX: i64 = 10_000_000_000;

pub(super) fn seconds(ttl: i64) -> Duration {
    Duration::from_secs(ttl.clamp(0, SECONDS_MAX).unsigned_abs())
}

impl<I: Instant> ExpiryQueue<I> {
    pub(super) fn new(checkpoint_interval: Duration) -> Self {
        Self {
            term: None,
            leases: BTreeMap::new(),
            due: BTreeSet::new(),
            checkpoints: BTreeSet::new(),
            checkpoint_interval,
        }
    }

    /// The term in which this member leads. `None` on a follower, and on a new leader until it has applied all entries
    /// of earlier terms.
    pub(super) fn term(&self) -> Option<u64> {
        self.term
    }

    pub(super) fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    /// Sets the deadlines of all leases when this member becomes leader. `leases` contains the id, the granted TTL in
    /// seconds and the remaining time of each lease.
    pub(super) fn promote(
        &mut self,
        term: u64,
        now: I,
        leases: impl IntoIterator<Item = (i64, i64, Duration)>,
    ) {
        self.demote();
        self.term = Some(term);
        for (id, ttl, left) in leases {
            self.keep(id, ttl, now, left);
        }
    }

    /// Drops all deadlines when this member loses leadership. The next leader sets its own.
    pub(super) fn demote(&mut self) {
        *self = Self::new(self.checkpoint_interval);
    }

    pub(super) fn granted(&mut self, id: i64, ttl: i64, now: I) {
        if self.term.is_some() {
            self.keep(id, ttl, now, seconds(ttl));
        }
    }

    pub(super) fn revoked(&mut self, id: i64) {
        if let Some(kept) = self.leases.remove(&id) {
            let was_due = kept.due_at.map(|at| self.due.remove(&(at, id)));
            assert!(was_due.unwrap_or(kept.ending), "a lease has a deadline until it is ending");
            let was_listed = kept.checkpoint_at.map(|at| self.checkpoints.remove(&(at, id)));
            assert_ne!(was_listed, Some(false), "a checkpoint is listed under its time");
        }
        self.assert_consistent();
    }

    fn assert_consistent(&self) {
        let leases = self.leases.len();
        assert!(self.term.is_some() || leases == 0, "only the leader has deadlines");
        assert!(self.due.len() <= leases, "a lease has two deadlines, or a deadline has no lease");
        assert!(self.checkpoints.len() <= leases, "there are more checkpoints than leases");
    }

    fn keep(&mut self, id: i64, ttl: i64, now: I, left: Duration) {
        self.revoked(id);
        let expires_at = now + left;
        let kept = TrackedLease {
            ttl,
            expires_at,
            due_at: Some(expires_at),
            ending: false,
            checkpoint_at: None,
            checkpointing: false,
        };
        self.leases.insert(id, kept);
        self.due.insert((expires_at, id));
        self.schedule_checkpoint(id, now);
    }

    /// Gives the lease its full TTL again, starting at `now`.
    pub(super) fn renew(&mut self, term: u64, id: i64, now: I) -> Renewal {
        if self.term != Some(term) {
            return Renewal::NotLeader;
        }
        let Some(kept) = self.leases.get_mut(&id) else { return Renewal::Unknown };
        if kept.ending || kept.checkpointing || kept.expires_at <= now {
            return Renewal::Wait;
        }
        let expires_at = now + seconds(kept.ttl);
        kept.expires_at = expires_at;
        let before = kept.due_at.replace(expires_at);
        before.map(|at| self.due.remove(&(at, id)));
        self.due.insert((expires_at, id));
        self.schedule_checkpoint(id, now);
        Renewal::Renewed
    }

    /// The remaining time of the lease; `None` if the lease is unknown or the member does not lead in `term`.
    pub(super) fn remaining(&self, term: u64, id: i64, now: I) -> Option<Duration> {
        let kept = self.leases.get(&id).filter(|_| self.term == Some(term))?;
        Some(if kept.expires_at > now { kept.expires_at - now } else { Duration::ZERO })
    }

    /// The ids of all leases, in the order of their expiry.
    pub(super) fn by_expiry(&self) -> Vec<i64> {
        let mut leases: Vec<_> =
            self.leases.iter().map(|(id, kept)| (kept.expires_at, *id)).collect();
        leases.sort_unstable();
        leases.into_iter().map(|(_, id)| id).collect()
    }

    /// Returns at most `max` leases to revoke now. They can no longer be renewed.
    pub(super) fn expire(&mut self, now: I, max: usize) -> Vec<i64> {
        let mut expired = Vec::new();
        while expired.len() < max {
            let Some((_, id)) = self.due.first().copied().filter(|(at, _)| *at <= now) else {
                break;
            };
            let due_at = self.due.pop_first().map(|(at, _)| at);
            let kept = self.leases.get_mut(&id).expect("every lease in `due` is tracked");
            assert!(kept.due_at == due_at, "lease {id:016x} is listed under another time");
            assert!(kept.expires_at <= now, "lease {id:016x} is revoked before it expires");
            kept.due_at = None;
            kept.ending = true;
            expired.push(id);
        }
        expired
    }

    /// Whether `id` still names the lease that [`expire`](Self::expire) has returned.
    pub(super) fn is_ending(&self, id: i64) -> bool {
        self.leases.get(&id).is_some_and(|kept| kept.ending)
    }

    /// Whether `id` still names the lease that [`checkpoint`](Self::checkpoint) has returned.
    pub(super) fn is_checkpointing(&self, id: i64) -> bool {
        self.leases.get(&id).is_some_and(|kept| kept.checkpointing)
    }

    /// Reschedules a failed revocation for `at`. Does nothing if this member is no longer the leader of `term`.
    pub(super) fn retry(&mut self, term: u64, id: i64, at: I) {
        let kept = self.leases.get_mut(&id).filter(|_| self.term == Some(term));
        if let Some(kept) = kept.filter(|kept| kept.ending && kept.due_at.is_none()) {
            kept.due_at = Some(at);
            self.due.insert((at, id));
        }
    }

    /// Returns at most `max` due checkpoints, each with a lease's remaining TTL, for the caller to replicate. These
    /// leases cannot be renewed until [`settle`](Self::settle) is called.
    pub(super) fn checkpoint(&mut self, now: I, max: usize) -> Vec<LeaseCheckpoint> {
        let mut checkpoints = Vec::new();
        while checkpoints.len() < max {
            let Some((_, id)) = self.checkpoints.first().copied().filter(|(at, _)| *at <= now)
            else {
                break;
            };
            let listed_at = self.checkpoints.pop_first().map(|(at, _)| at);
            let kept = self.leases.get_mut(&id).expect("every lease in `checkpoints` is tracked");
            assert!(
                kept.checkpoint_at == listed_at,
                "a lease is listed only for its next checkpoint"
            );
            assert!(!kept.checkpointing, "a lease has one checkpoint in progress at a time");
            kept.checkpoint_at = None;
            if kept.ending || kept.expires_at <= now {
                continue;
            }
            let left = kept.expires_at - now;
            let whole = left.as_secs() + u64::from(left.subsec_nanos() > 0);
            let remaining_ttl = i64::try_from(whole).unwrap_or(i64::MAX);
            // A checkpoint is useful only if less than the full TTL remains. More can remain, because a new leader
            // extends all deadlines.
            if remaining_ttl < kept.ttl {
                assert!(
                    remaining_ttl > 0,
                    "a checkpoint leaves time, because 0 means the full TTL"
                );
                kept.checkpointing = true;
                checkpoints.push(LeaseCheckpoint { id, remaining_ttl });
            } else {
                self.schedule_checkpoint(id, now);
            }
        }
        checkpoints
    }

    /// Must be called after checkpoints were applied or have failed, so that their leases can be renewed again.
    pub(super) fn settle(&mut self, term: u64, checkpoints: &[LeaseCheckpoint], now: I) {
        if self.term != Some(term) {
            return;
        }
        for LeaseCheckpoint { id, .. } in checkpoints {
            if let Some(kept) = self.leases.get_mut(id) {
                kept.checkpointing = false;
                self.schedule_checkpoint(*id, now);
            }
        }
    }

    /// Schedules the next checkpoint for `now + checkpoint_interval`, unless the lease expires by then.
    fn schedule_checkpoint(&mut self, id: i64, now: I) {
        let Some(kept) = self.leases.get_mut(&id) else { return };
        let at = now + self.checkpoint_interval;
        let next = (kept.expires_at > at).then_some(at);
        let before = std::mem::replace(&mut kept.checkpoint_at, next);
        before.map(|before| self.checkpoints.remove(&(before, id)));
        next.map(|next| self.checkpoints.insert((next, id)));
        self.assert_consistent();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Now = std::time::Instant;

    fn after(start: Now, seconds: u64) -> Now {
        start + Duration::from_secs(seconds)
    }

    /// A leader in term 3 with two leases: id 7 (TTL 600 s) and id 8 (TTL 10 s).
    fn leading() -> (ExpiryQueue<Now>, Now) {
        let start = <Now as Instant>::now();
        let mut expiry = ExpiryQueue::new(Duration::from_secs(300));
        expiry.promote(3, start, []);
        expiry.granted(7, 600, start);
        expiry.granted(8, 10, start);
        (expiry, start)
    }

    #[test]
    fn lease_expires_when_its_time_is_over_and_not_before() {
        let (mut expiry, start) = leading();
        assert_eq!(expiry.expire(after(start, 9), 9), [0_i64; 0]);
        assert_eq!(expiry.expire(after(start, 10), 9), [8]);
        assert_eq!(expiry.by_expiry(), [8, 7]);
        expiry.revoked(8);
        assert_eq!(expiry.expire(after(start, 599), 9), [0_i64; 0]);
    }

    #[test]
    fn the_largest_ttl_does_not_overflow_the_clock() {
        let (mut expiry, start) = leading();
        expiry.granted(9, i64::MAX, start);
        assert_eq!(expiry.renew(3, 9, after(start, 1)), Renewal::Renewed);
        assert_eq!(expiry.by_expiry(), [8, 7, 9]);
    }

    #[test]
    fn renewal_restores_the_full_ttl() {
        let (mut expiry, start) = leading();
        assert_eq!(expiry.renew(3, 8, after(start, 9)), Renewal::Renewed);
        assert_eq!(expiry.remaining(3, 8, after(start, 10)), Some(Duration::from_secs(9)));
        assert_eq!(expiry.expire(after(start, 18), 9), [0_i64; 0]);
        assert_eq!(expiry.renew(3, 9, start), Renewal::Unknown);
        assert_eq!(expiry.renew(2, 8, start), Renewal::NotLeader);
    }

    #[test]
    fn a_lease_cannot_be_renewed_once_its_revocation_is_proposed() {
        let (mut expiry, start) = leading();
        // An expired lease cannot be renewed, even before `expire` has returned it.
        assert_eq!(expiry.renew(3, 8, after(start, 10)), Renewal::Wait);
        assert_eq!(expiry.expire(after(start, 10), 9), [8]);
        assert_eq!(expiry.renew(3, 8, start), Renewal::Wait);
        assert_eq!(expiry.expire(after(start, 11), 9), [0_i64; 0], "already being revoked");
        expiry.retry(3, 8, after(start, 13));
        assert_eq!(expiry.renew(3, 8, start), Renewal::Wait);
        assert_eq!(expiry.expire(after(start, 12), 9), [0_i64; 0]);
        assert_eq!(expiry.expire(after(start, 13), 9), [8]);
    }

    #[test]
    fn no_more_expire_at_once_than_asked_for() {
        let (mut expiry, start) = leading();
        (100..110).for_each(|id| expiry.granted(id, 5, start));
        assert_eq!(expiry.expire(after(start, 60), 4), [100, 101, 102, 103]);
        assert_eq!(expiry.expire(after(start, 60), 4), [104, 105, 106, 107]);
        assert_eq!(expiry.expire(after(start, 60), 4), [108, 109, 8]);
    }

    #[test]
    fn long_lease_is_checkpointed_and_not_renewed_meanwhile() {
        let (mut expiry, start) = leading();
        assert_eq!(expiry.checkpoint(after(start, 299), 9), []);
        let made = expiry.checkpoint(after(start, 300), 9);
        assert_eq!(made, [LeaseCheckpoint { id: 7, remaining_ttl: 300 }]);
        assert_eq!(expiry.renew(3, 7, after(start, 301)), Renewal::Wait);
        expiry.settle(3, &made, after(start, 301));
        assert_eq!(expiry.renew(3, 7, after(start, 302)), Renewal::Renewed);
        assert_eq!(expiry.checkpoint(after(start, 601), 9), [], "it was renewed");
        let made = expiry.checkpoint(after(start, 602), 9);
        assert_eq!(made, [LeaseCheckpoint { id: 7, remaining_ttl: 300 }]);
    }

    #[test]
    fn a_follower_neither_expires_nor_renews_leases() {
        let (mut expiry, start) = leading();
        expiry.demote();
        assert_eq!(expiry.expire(after(start, 1_000), 9), [0_i64; 0]);
        assert_eq!(expiry.renew(3, 8, start), Renewal::NotLeader);
        assert_eq!(expiry.remaining(3, 8, start), None);
        expiry.granted(9, 5, start);
        assert!(expiry.is_empty());
        expiry.promote(4, start, [(8, 10, Duration::from_secs(11))]);
        assert_eq!(expiry.expire(after(start, 10), 9), [0_i64; 0]);
        assert_eq!(expiry.expire(after(start, 11), 9), [8]);
        expiry.retry(3, 8, start);
        assert_eq!(expiry.expire(after(start, 12), 9), [0_i64; 0], "a retry of a former term");
    }
}
