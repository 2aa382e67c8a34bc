//! Limits concurrent work, and orders the waiting work by start-time fair queuing.
//!
//! Each party has a virtual clock that advances by the cost of its work. The work with the earliest start runs next.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};

use tokio::sync::oneshot;

use crate::floods::Unfinished;
use crate::lock;

/// An idle party starts this much cost before the busy ones, so its few requests pass all waiting work.
const HEAD_START: u64 = 1 << 20;
const NAME_CHARS_MAX: usize = 100;

/// A user, or a connection without one.
#[derive(Debug, Default)]
pub(crate) struct Party {
    pub(crate) name: Arc<str>,
    pub(crate) write_clock: AtomicU64,
    pub(crate) read_clock: AtomicU64,
    pub(crate) flood_clock: AtomicU64,
    pub(crate) unfinished_bytes: AtomicUsize,
    pub(crate) flood_writes: AtomicUsize,
}

impl Party {
    /// The name appears in metrics and terminals, so it loses the characters that are special there.
    pub(crate) fn new(name: &str) -> Arc<Self> {
        let plain =
            |it: char| if it.is_alphanumeric() || " .:@/_-[]".contains(it) { it } else { '?' };
        let name: String = name.chars().take(NAME_CHARS_MAX).map(plain).collect();
        Arc::new(Self { name: name.into(), ..Self::default() })
    }
}

#[derive(Debug)]
pub(crate) struct Turns {
    capacity: usize,
    state: Mutex<State>,
}

/// The virtual start, and the number of the arrival.
type Place = (u64, u64);

#[derive(Debug, Default)]
struct State {
    /// The total size of the running work. No work waits while this is below the capacity.
    running: usize,
    /// The virtual time. It also advances with the work of new parties, which would otherwise starve the others.
    now: u64,
    arrivals: u64,
    waiting: BTreeMap<Place, (usize, u64, oneshot::Sender<()>)>,
}

/// Lets waiting work run when it is dropped. The default belongs to no queue.
#[derive(Debug, Default)]
pub struct Turn {
    _write: Option<(Unfinished, Option<Box<Turn>>)>,
    _running: Option<Running>,
}

impl Turn {
    pub(crate) fn of(self, write: Unfinished, of_floods: Option<Self>) -> Self {
        Self { _write: Some((write, of_floods.map(Box::new))), ..self }
    }
}

#[derive(Debug)]
struct Running {
    turns: Arc<Turns>,
    size: usize,
}

/// A place in the queue.
pub(crate) struct Ticket<'a> {
    turns: &'a Arc<Turns>,
    clock: &'a AtomicU64,
    /// `None` after the turn was taken.
    place: Option<Place>,
    size: usize,
    cost: u64,
    called: oneshot::Receiver<()>,
}

impl Turns {
    pub(crate) fn new(capacity: usize) -> Arc<Self> {
        Arc::new(Self { capacity, state: Mutex::default() })
    }

    pub(crate) fn running(&self) -> usize {
        lock(&self.state).running
    }

    /// `size` counts towards the capacity, and `cost` advances the party's `clock`.
    pub(crate) fn enter<'a>(
        self: &'a Arc<Self>,
        clock: &'a AtomicU64,
        size: usize,
        cost: usize,
    ) -> Result<Turn, Ticket<'a>> {
        let (mut state, cost) = (lock(&self.state), cost as u64);
        let start = clock.load(Relaxed).max(state.now.saturating_sub(HEAD_START));
        clock.store(start + cost, Relaxed);
        if state.running < self.capacity {
            assert!(state.waiting.is_empty(), "work waits although there is room");
            state.begin(start, size, cost);
            return Ok(self.turn(size));
        }
        state.arrivals += 1;
        let (place, (call, called)) = ((start, state.arrivals), oneshot::channel());
        state.waiting.insert(place, (size, cost, call));
        Err(Ticket { turns: self, clock, place: Some(place), size, cost, called })
    }

    fn turn(self: &Arc<Self>, size: usize) -> Turn {
        Turn { _write: None, _running: Some(Running { turns: Arc::clone(self), size }) }
    }
}

impl State {
    fn begin(&mut self, start: u64, size: usize, cost: u64) {
        self.running += size;
        self.now = start.max(self.now + cost.div_ceil(self.waiting.len() as u64 + 1));
    }
}

impl Ticket<'_> {
    pub(crate) async fn turn(mut self) -> Turn {
        (&mut self.called).await.expect("only a call or this ticket removes the place");
        self.place = None;
        self.turns.turn(self.size)
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let Some(place) = self.place else { return };
        let mut state = lock(&self.turns.state);
        // Work that has never run costs nothing.
        let clock = self.clock.fetch_sub(self.cost, Relaxed);
        assert!(clock >= self.cost, "a party gets back only the cost that it was charged");
        let was_called = state.waiting.remove(&place).is_none();
        drop(state);
        if was_called {
            drop(self.turns.turn(self.size));
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let (mut state, mut calls) = (lock(&self.turns.state), Vec::new());
        state.running = state.running.checked_sub(self.size).expect("a turn ends only once");
        while state.running < self.turns.capacity
            && let Some(((start, _), (size, cost, call))) = state.waiting.pop_first()
        {
            state.begin(start, size, cost);
            calls.push(call);
        }
        drop(state);
        for call in calls {
            // A dropped ticket passes its turn on.
            _ = call.send(());
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// Queues work of the parties `a` to `c` with these costs, and returns the order in which it runs.
    fn order(work: &[(char, usize)]) -> String {
        let (turns, clocks) = (Turns::new(1), [0; 4].map(AtomicU64::new));
        let first = turns.enter(&clocks[3], 1, 1);
        let enter = |(party, cost): &(char, usize)| {
            let ticket = turns.enter(&clocks[*party as usize - 'a' as usize], 1, *cost);
            (*party, ticket.unwrap_err().turn().boxed())
        };
        let mut waiting: Vec<_> = work.iter().map(enter).collect();
        drop(first);
        let next = |_| {
            let at = waiting.iter_mut().position(|(_, turn)| turn.now_or_never().is_some());
            waiting.remove(at.unwrap()).0
        };
        work.iter().map(next).collect()
    }

    #[test]
    fn parties_get_equal_cost_whatever_the_order_of_arrival() {
        assert_eq!(order(&[('a', 1), ('a', 1), ('a', 1), ('b', 1), ('b', 1), ('c', 1)]), "abcaba");
        assert_eq!(order(&[('a', 3), ('a', 3), ('b', 1), ('b', 1), ('b', 1), ('b', 1)]), "abbbab");
    }

    #[test]
    fn abandoned_work_keeps_no_turn_and_costs_nothing() {
        let (turns, clock) = (Turns::new(1), AtomicU64::new(0));
        let [running, called, waiting] = [(); 3].map(|()| turns.enter(&clock, 1, 5));
        drop((waiting, running, called));
        assert_eq!((lock(&turns.state).running, clock.load(Relaxed)), (0, 5));
    }

    #[test]
    fn a_series_of_new_parties_does_not_starve_a_busy_one() {
        let (turns, busy, cost) = (Turns::new(1), AtomicU64::new(0), HEAD_START as usize);
        let mut running = turns.enter(&busy, 1, cost).ok();
        let waiting = turns.enter(&busy, 1, cost).unwrap_err();
        let overtakes = |_: &usize| {
            let clock = AtomicU64::new(0);
            let ticket = turns.enter(&clock, 1, cost).unwrap_err();
            drop(running.take());
            running = ticket.turn().now_or_never();
            running.is_some()
        };
        assert_eq!((0..100).take_while(overtakes).count(), 2);
        assert!(waiting.turn().now_or_never().is_some());
    }

    #[test]
    fn a_name_stays_text() {
        assert_eq!(&*Party::new("user a\",b=\x1b\n").name, "user a??b???");
    }
}
