//! Remembers which clients were recently delayed or refused.

use std::sync::Arc;
use std::time::Duration;

const KEPT_TIME: Duration = Duration::from_secs(60);
const ENTRIES_MAX: usize = 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    Memory,
    Writes,
    Reads,
    /// A limit that the operator has set.
    Limit,
}

impl Reason {
    pub fn name(self) -> &'static str {
        match self {
            Self::Memory => "memory",
            Self::Writes => "writes",
            Self::Reads => "reads",
            Self::Limit => "limit",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slowed {
    /// `user NAME`, or the address of a connection.
    pub client: Arc<str>,
    pub reason: Reason,
    /// The number of waits and refusals.
    pub count: u64,
    last: Duration,
}

#[derive(Debug, Default)]
pub(crate) struct SlowedClients(Vec<Slowed>);

impl SlowedClients {
    pub(crate) fn note(&mut self, client: &Arc<str>, reason: Reason, now: Duration) {
        self.forget(now);
        if let Some(known) =
            self.0.iter_mut().find(|it| it.client == *client && it.reason == reason)
        {
            (known.count, known.last) = (known.count + 1, now);
            return;
        }
        if self.0.len() == ENTRIES_MAX {
            self.0.sort_by_key(|it| it.count);
            self.0.remove(0);
        }
        self.0.push(Slowed { client: Arc::clone(client), reason, count: 1, last: now });
        assert!(self.0.len() <= ENTRIES_MAX, "the list of slowed clients stays within its limit");
    }

    pub(crate) fn list(&mut self, now: Duration) -> Vec<Slowed> {
        self.forget(now);
        self.0.clone()
    }

    fn forget(&mut self, now: Duration) {
        self.0.retain(|it| now < it.last + KEPT_TIME);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_slowed_client_outlasts_many_others_for_a_minute() {
        let mut clients = SlowedClients::default();
        for name in [0].into_iter().chain(0..1000) {
            clients.note(&name.to_string().into(), Reason::Writes, Duration::ZERO);
        }
        let listed = clients.list(KEPT_TIME / 2);
        assert_eq!(listed.len(), ENTRIES_MAX);
        assert!(listed.iter().any(|it| (&*it.client, it.count) == ("0", 2)));
        assert_eq!(clients.list(KEPT_TIME), []);
    }
}
