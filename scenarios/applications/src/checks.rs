//! Evaluates a test's checks on its state.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, TryLockError};

use crate::failure::FailureKind;
use crate::journal::Journal;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    Always,
    Sometimes,
    Eventually,
}

pub(crate) type Condition<S> = Box<dyn Fn(&S) -> bool + Send + Sync>;

pub(crate) struct Check<S> {
    pub(crate) rule: Rule,
    pub(crate) name: String,
    pub(crate) holds: Condition<S>,
}

/// The test's state in one run, and the checks that are evaluated on that state.
pub(crate) struct CheckedState<S> {
    state: Mutex<S>,
    checks: Vec<Arc<Check<S>>>,
    reached: Mutex<BTreeSet<usize>>,
    journal: Journal,
}

impl<S: Debug> CheckedState<S> {
    pub(crate) fn new(state: S, checks: Vec<Arc<Check<S>>>, journal: Journal) -> Self {
        let checked = Self { state: Mutex::new(state), checks, reached: Mutex::default(), journal };
        checked.update(|_| ());
        checked
    }

    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut S) -> T) -> T {
        let mut state = lock(&self.state);
        let result = change(&mut state);
        for (index, check) in self.checks.iter().enumerate() {
            let Check { rule, name, holds } = &**check;
            match rule {
                Rule::Always if !holds(&state) => {
                    let message = format!("{name:?} does not hold");
                    self.journal.fail(FailureKind::Always, &message, Some(&*state));
                }
                Rule::Sometimes if holds(&state) => _ = lock(&self.reached).insert(index),
                _ => {}
            }
        }
        result
    }

    /// The name of the first `eventually` check that does not hold.
    pub(crate) fn awaited(&self) -> Option<&str> {
        let state = lock(&self.state);
        let mut checks = self.checks.iter().filter(|check| check.rule == Rule::Eventually);
        checks.find(|check| !(check.holds)(&state)).map(|check| check.name.as_str())
    }

    pub(crate) fn fail(&self, kind: FailureKind, message: &str) {
        self.journal.fail(kind, message, Some(&*lock(&self.state)));
    }

    /// The indexes of the `sometimes` checks that have held.
    pub(crate) fn reached(&self) -> BTreeSet<usize> {
        lock(&self.reached).clone()
    }
}

/// Locks the mutex, or panics if it is already locked. A run has only one thread, so waiting would deadlock.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    match mutex.try_lock() {
        Ok(guard) => guard,
        Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
        Err(TryLockError::WouldBlock) => panic!("calls of `Machine::update` must not be nested"),
    }
}
