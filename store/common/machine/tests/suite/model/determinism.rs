//! Tests that members with the same log agree, no matter when each of them flushes, crashes or compacts.

use detcd_machine::{Applied, Command, Machine};
use proptest::prelude::*;

use super::World;
use crate::support::Store;

/// An action of a member between two commands.
#[derive(Debug, Clone)]
enum Incident {
    Nothing,
    /// All changes so far become durable.
    Flush,
    /// The member loses all changes since the last flush, and applies the log again from there.
    Crash,
    CompactStep {
        keys_max: usize,
    },
}

fn incident() -> impl Strategy<Value = Incident> {
    prop_oneof![
        3 => Just(Incident::Nothing),
        2 => Just(Incident::Flush),
        1 => Just(Incident::Crash),
        4 => (1usize..6).prop_map(|keys_max| Incident::CompactStep { keys_max }),
    ]
}

/// The state that all members must agree on after each command.
#[derive(Debug, PartialEq, Eq)]
struct Agreed {
    applied: Applied,
    digest: u64,
}

struct Member {
    machine: Machine,
    store: Store,
    durable: (usize, Store),
    applied: usize,
}

impl Member {
    fn new() -> Self {
        let store = Store::default();
        Self { machine: Machine::new(), durable: (0, store.clone()), store, applied: 0 }
    }

    fn apply(&mut self, log: &[Command]) -> Agreed {
        let applied = self.store.apply(&mut self.machine, &log[self.applied]);
        self.applied += 1;
        Agreed { applied, digest: self.machine.digest() }
    }

    fn meet(&mut self, incident: &Incident) {
        match incident {
            Incident::Nothing => {}
            Incident::Flush => self.durable = (self.applied, self.store.clone()),
            Incident::Crash => {
                (self.applied, self.store) = self.durable.clone();
                self.machine = self.store.restore();
            }
            Incident::CompactStep { keys_max } => {
                let changes = self.machine.compact_step(*keys_max, None);
                self.store.keep(&changes);
            }
        }
    }

    fn compact_to_the_end(&mut self) {
        while self.machine.compaction_pending() {
            self.meet(&Incident::CompactStep { keys_max: 4 });
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, ..ProptestConfig::default() })]

    #[test]
    fn members_with_the_same_log_agree(
        seed in any::<u64>().no_shrink(),
        actions in 1..120,
        incidents in prop::collection::vec(incident(), 150),
    ) {
        let mut world = World::new(seed);
        (0..actions).for_each(|_| world.act());
        let log = world.log;

        let mut calm = Member::new();
        let agreed: Vec<_> = log.iter().map(|_| calm.apply(&log)).collect();

        let mut troubled = Member::new();
        let mut incidents = incidents.iter();
        while troubled.applied < log.len() {
            let at = troubled.applied;
            prop_assert_eq!(&troubled.apply(&log), &agreed[at]);
            if let Some(incident) = incidents.next() {
                troubled.meet(incident);
            }
        }
        prop_assert_eq!(troubled.machine.digest(), calm.machine.digest());

        calm.compact_to_the_end();
        troubled.compact_to_the_end();
        prop_assert_eq!(&troubled.store, &calm.store);
        prop_assert_eq!(troubled.machine.digest(), calm.machine.digest());
        prop_assert_eq!(calm.store.restore().digest(), calm.machine.digest());
        prop_assert_eq!(troubled.machine.leases(), calm.machine.leases());
    }
}
