//! The machines of current, former and future members.
//!
//! A member's number is never reused, just like its id. A member that takes over the machine of a removed member gets a
//! new number.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::process::Host;

/// All current, former and future members, by member number. Clones share the same list.
#[derive(Debug, Clone, Default)]
pub(super) struct Roster {
    seats: Arc<Mutex<Vec<Seat>>>,
}

#[derive(Debug)]
struct Seat {
    host: Host,
    /// The member ID. `None` until the cluster has added the member.
    id: Option<u64>,
    is_gone: bool,
}

impl Roster {
    /// Adds a member on this machine and returns its number.
    pub(super) fn add(&self, host: Host, id: Option<u64>) -> usize {
        let mut seats = self.seats();
        seats.push(Seat { host, id, is_gone: false });
        seats.len()
    }

    pub(super) fn size(&self) -> usize {
        self.seats().len()
    }

    /// The numbers of the current members.
    pub(super) fn here(&self) -> Vec<usize> {
        let seats = self.seats();
        let here = |(_, seat): &(usize, &Seat)| seat.id.is_some() && !seat.is_gone;
        (1..).zip(seats.iter()).filter(here).map(|(number, _)| number).collect()
    }

    /// Whether the member has joined and was not removed.
    pub(super) fn is_here(&self, member: usize) -> bool {
        self.look(member, |seat| seat.id.is_some() && !seat.is_gone).unwrap_or(false)
    }

    pub(super) fn is_gone(&self, member: usize) -> bool {
        self.look(member, |seat| seat.is_gone).unwrap_or(false)
    }

    /// The member's machine. `None` if the member was removed.
    pub(super) fn host(&self, member: usize) -> Option<Host> {
        self.look(member, |seat| (!seat.is_gone).then(|| seat.host.clone())).flatten()
    }

    /// The machine of a current or former member.
    pub(super) fn machine(&self, member: usize) -> Host {
        self.look(member, |seat| seat.host.clone()).expect("the member number is in the roster")
    }

    pub(super) fn id(&self, member: usize) -> Option<u64> {
        self.look(member, |seat| seat.id).flatten()
    }

    pub(super) fn member(&self, id: u64) -> Option<usize> {
        self.seats().iter().position(|seat| seat.id == Some(id)).map(|at| at + 1)
    }

    /// Records the id that the cluster gave to the member.
    pub(super) fn joined(&self, member: usize, id: u64) {
        self.seats()[member - 1].id = Some(id);
    }

    pub(super) fn leave(&self, member: usize) {
        self.seats()[member - 1].is_gone = true;
    }

    fn look<T>(&self, member: usize, what: impl FnOnce(&Seat) -> T) -> Option<T> {
        self.seats().get(member.checked_sub(1)?).map(what)
    }

    fn seats(&self) -> MutexGuard<'_, Vec<Seat>> {
        self.seats.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
