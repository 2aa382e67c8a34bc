//! The number and the behaviour of the clients of a run.

use std::time::Duration;

use super::Mix;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Workload {
    pub mix: Mix,
    /// Number of clients, each with one request at a time.
    pub clients: usize,
    pub watchers: usize,
    /// Number of keys that the clients share. Fewer keys cause more conflicts.
    pub keys: usize,
    /// Mean pause of a client between two requests.
    pub pace: Duration,
    /// Number of users, whose permissions change during the run; 0 disables authentication.
    pub users: u64,
    /// Number of watching clients that stop reading for long periods.
    pub slow_watchers: usize,
    /// Number of clients that watch all keys from the first revision. Tests of real clusters always set this to 1.
    pub complete_watchers: usize,
    pub holders: usize,
    pub lockers: usize,
    /// Number of candidates in elections; half as many clients observe them.
    pub electors: usize,
}

impl Default for Workload {
    fn default() -> Self {
        let pace = Duration::from_millis(30);
        Self {
            mix: Mix::MIXED,
            clients: 4,
            watchers: 2,
            keys: 12,
            pace,
            users: 0,
            slow_watchers: 0,
            complete_watchers: 0,
            holders: 0,
            lockers: 0,
            electors: 0,
        }
    }
}
