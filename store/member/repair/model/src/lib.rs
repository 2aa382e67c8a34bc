//! A model of three members whose data directories are lost, returned, cloned and damaged.
//!
//! With three members, a quorum is a pair. So an election and a round of replication are each one step of a pair, and
//! an entry counts as committed as soon as a pair has it. A delayed message equals a member that takes no step.
//! Every entry stands for a write. No directory returns to an earlier state of the same generation, because no member
//! could know that.

mod directory;
mod steps;

use stateright::{Model, Property};

use self::directory::{Directory, Entry, Log};

const MEMBERS: usize = 3;
const TERM_MAX: u8 = 3;
const ENTRIES_MAX: usize = 3;
const ACCIDENTS_MAX: u8 = 2;

/// Each rule can be turned off, to show the loss that it prevents.
#[derive(Debug, Clone, Copy)]
pub struct Rules {
    /// A directory refuses a caller that knows a later generation.
    pub generations: bool,
    /// The caller also knows the generations that are only in its log, and perhaps not committed.
    pub logged_generations: bool,
    /// A member with a torn tail waits for a floor.
    pub doubt: bool,
}

impl Rules {
    pub const ALL: Self = Self { generations: true, logged_generations: true, doubt: true };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Cluster {
    /// What each member has mounted; `None` for an empty disk.
    directories: [Option<Directory>; MEMBERS],
    /// A volume that is not mounted.
    shelf: Option<Directory>,
    processes: [Process; MEMBERS],
    accidents: u8,
    /// The committed entries, and the term of the last commit. Only the checker reads them.
    committed: (Log, u8),
    has_lost_entries: bool,
}

/// What a member forgets when it restarts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Process {
    leads: bool,
    /// The leader that has appended a barrier for this member, and the length of its log then.
    barrier: Option<(usize, usize)>,
}

/// Each number is a member. In a pair, the first member calls the second.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Elect(usize, usize),
    Write(usize),
    /// Removes the last member from the voters, or adds it again.
    ChangeVoters(usize),
    Replicate(usize, usize),
    /// For a member that waits for a repair or for a floor.
    AppendBarrier(usize, usize),
    PassBarrier(usize),
    AskAllVoters(usize),
    Crash(usize),
    /// The volume is lost for good unless it returns.
    Unmount(usize),
    /// Swaps the volume on the shelf with the one that its member has.
    Return,
    /// The second member starts on a copy of the first one's directory, and does not notice.
    Clone(usize, usize),
    LoseLastEntry(usize),
    LoseLastVote(usize),
}

impl Model for Rules {
    type State = Cluster;
    type Action = Step;

    fn init_states(&self) -> Vec<Cluster> {
        vec![Cluster {
            directories: std::array::from_fn(|owner| Some(Directory::new(owner))),
            shelf: None,
            processes: std::array::from_fn(|it| Process { leads: it == 0, barrier: None }),
            accidents: 0,
            committed: (Log::new(), 0),
            has_lost_entries: false,
        }]
    }

    fn actions(&self, _: &Cluster, steps: &mut Vec<Step>) {
        use Step::*;
        steps.push(Return);
        for one in 0..MEMBERS {
            let alone = [Write, ChangeVoters, PassBarrier, AskAllVoters, Crash];
            steps.extend(alone.map(|step| step(one)));
            steps.extend([Unmount, LoseLastEntry, LoseLastVote].map(|step| step(one)));
            for other in (0..MEMBERS).filter(|other| *other != one) {
                steps.extend([Elect, Replicate, AppendBarrier, Clone].map(|step| step(one, other)));
            }
        }
    }

    fn next_state(&self, cluster: &Cluster, step: Step) -> Option<Cluster> {
        let mut next = *cluster;
        next.take(step, self).map(|()| next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFE, |_, cluster: &Cluster| !cluster.has_lost_entries),
            Property::sometimes("a repaired member leads", |_, cluster: &Cluster| {
                (0..MEMBERS).any(|it| cluster.leader(it).is_some_and(|it| it.generation > 0))
            }),
            Property::sometimes("a returned directory is repaired", |_, cluster: &Cluster| {
                cluster.accidents == 1
                    && cluster.directories.iter().flatten().any(|it| it.generation == 2)
            }),
            Property::sometimes("the voters change", |_, cluster: &Cluster| {
                cluster.committed.0.iter().any(Entry::changes_voters)
            }),
        ]
    }
}

/// The property that every leader has all committed entries, and that no two commits contradict each other.
pub const SAFE: &str = "no committed entry is lost";

#[cfg(test)]
mod tests {
    use stateright::{Checker, HasDiscoveries};

    use super::*;

    /// The shortest way to a loss.
    fn loss(rules: Rules) -> Vec<Step> {
        let checker = rules.checker().finish_when(HasDiscoveries::AnyFailures);
        let path = checker.spawn_bfs().join().discovery(SAFE).expect("an entry is lost");
        path.into_actions()
    }

    #[test]
    fn all_rules_together_lose_no_entry() {
        let checker = Rules::ALL.checker().threads(2).spawn_dfs().join();
        checker.assert_properties();
        assert!(checker.unique_state_count() > 100_000, "{}", checker.unique_state_count());
    }

    #[test]
    fn a_returning_volume_loses_entries_without_generations() {
        let without_log = Rules { logged_generations: false, ..Rules::ALL };
        for rules in [Rules { generations: false, ..Rules::ALL }, without_log] {
            let steps = loss(rules);
            let is_repair = |step: &Step| matches!(step, Step::PassBarrier(_));
            assert!(steps.contains(&Step::Return) && steps.iter().any(is_repair), "{steps:?}");
        }
    }

    #[test]
    fn a_damaged_tail_loses_entries_without_doubt() {
        let steps = loss(Rules { doubt: false, ..Rules::ALL });
        assert!(steps.iter().any(|step| matches!(step, Step::LoseLastEntry(_))), "{steps:?}");
    }
}
