//! A model of etcd's rules for membership changes.

use std::time::Duration;

use detcd_api::Error;
use sim::cluster::Newcomer;

use crate::run::operator::drills::requests::HEALTH_INTERVAL;

#[derive(Debug, Clone)]
pub(super) struct Seat {
    pub(super) id: u64,
    pub(super) machine: Newcomer,
    pub(super) is_learner: bool,
    pub(super) has_started: bool,
    /// When the member's process began. `None` if the member is down.
    pub(super) up_since: Option<Duration>,
}

#[derive(Debug)]
pub(super) struct Admission {
    pub(super) seats: Vec<Seat>,
    pub(super) is_strict: bool,
    pub(super) learners_max: usize,
}

/// The error for a request, if there is one.
pub(super) type Refusal = Option<Error>;

fn is_majority(part: usize, whole: usize) -> bool {
    2 * part > whole
}

impl Seat {
    fn is_healthy(&self, now: Duration) -> bool {
        self.up_since.is_some_and(|since| now - since >= HEALTH_INTERVAL)
    }
}

impl Admission {
    pub(super) fn seat(&self, id: u64) -> Option<&Seat> {
        self.seats.iter().find(|seat| seat.id == id)
    }

    fn voters(&self, counts: impl Fn(&Seat) -> bool) -> usize {
        self.seats.iter().filter(|seat| !seat.is_learner && counts(seat)).count()
    }

    /// Whether the voters that Raft counts have a quorum, if the member `down` stops and `gone` leaves.
    pub(super) fn has_quorum(&self, down: u64, gone: u64) -> bool {
        let running = self.voters(|it| it.up_since.is_some() && it.id != down && it.id != gone);
        is_majority(running, self.voters(|it| it.has_started && it.id != gone))
    }

    pub(super) fn add(&self, url: &str, is_learner: bool, now: Duration) -> Refusal {
        let (all, started) = (self.voters(|_| true), self.voters(|it| it.has_started));
        let healthy = self.voters(|it| it.is_healthy(now));
        if self.is_strict && !is_learner && all > 1 && !is_majority(started, all + 1) {
            Some(Error::MemberNotEnoughStarted)
        } else if self.is_strict && healthy < all && !is_majority(healthy, all + 1) {
            Some(Error::Unhealthy)
        } else if self.seats.iter().any(|seat| seat.machine.peer_url == url) {
            Some(Error::PeerURLExist)
        } else {
            let is_full = self.seats.len() - all >= self.learners_max;
            (is_learner && is_full).then_some(Error::TooManyLearners)
        }
    }

    pub(super) fn remove(&self, id: u64, now: Duration) -> Refusal {
        let (seat, others) = (self.seat(id), self.voters(|it| it.id != id));
        let is_checked = seat.is_none_or(|it| !it.is_learner) && (self.is_strict || others == 0);
        if is_checked && !is_majority(self.voters(|it| it.has_started && it.id != id), others) {
            return Some(Error::MemberNotEnoughStarted);
        }
        let Some(seat) = seat else { return Some(Error::MemberNotFound) };
        // etcd subtracts the member from the healthy ones even if it has only just connected.
        let healthy = self.voters(|it| it.is_healthy(now)).saturating_sub(1);
        (is_checked && seat.up_since.is_some() && !is_majority(healthy, others))
            .then_some(Error::Unhealthy)
    }

    pub(super) fn update(&self, id: u64, url: &str) -> Refusal {
        match self.seat(id) {
            None => Some(Error::MemberNotFound),
            Some(seat) => (seat.machine.peer_url != url).then_some(Error::PeerURLExist),
        }
    }

    /// A member that is down must lack a tenth of the log.
    pub(super) fn promote(&self, id: u64) -> Refusal {
        let Some(seat) = self.seat(id) else { return Some(Error::MemberNotFound) };
        let (all, started) = (self.voters(|_| true), self.voters(|it| it.has_started));
        if seat.up_since.is_none() {
            Some(Error::LearnerNotReady)
        } else if self.is_strict && !is_majority(started + 1, all + 1) {
            Some(Error::MemberNotEnoughStarted)
        } else {
            (!seat.is_learner).then_some(Error::MemberNotLearner)
        }
    }
}
