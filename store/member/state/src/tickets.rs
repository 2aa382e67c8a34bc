//! Keeps this member's own results of the commands that it has forwarded, in case the leader's reply is lost.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use detcd_runtime::Runtime;

use crate::Answer;

/// The log index and the result of each awaited command, once it is applied.
type Results = BTreeMap<u64, Option<Box<(u64, Answer)>>>;

#[derive(Debug, Default)]
pub struct Tickets(Mutex<Results>);

/// Awaits one command until it is dropped.
#[derive(Debug)]
pub struct Ticket<'a> {
    tickets: &'a Tickets,
    number: u64,
}

impl Tickets {
    /// The number is random, because the log also has the tickets of other members and of earlier processes.
    pub fn issue<R: Runtime>(&self) -> Ticket<'_> {
        let number = R::random_u64();
        self.lock().insert(number, None);
        Ticket { tickets: self, number }
    }

    pub fn answer(&self, number: u64, index: u64, answer: Answer) {
        if let Some(result) = self.lock().get_mut(&number) {
            *result = Some(Box::new((index, answer)));
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.lock().len()
    }

    fn lock(&self) -> MutexGuard<'_, Results> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket<'_> {
    pub fn number(&self) -> u64 {
        self.number
    }

    pub fn is_answered(&self) -> bool {
        self.tickets.lock().get(&self.number).is_some_and(Option::is_some)
    }

    pub fn take(&self) -> Option<(u64, Answer)> {
        self.tickets.lock().get_mut(&self.number)?.take().map(|result| *result)
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        // A large result is freed outside the lock.
        let _result = self.tickets.lock().remove(&self.number);
    }
}
