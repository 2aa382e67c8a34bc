//! The trials of a run, for its report.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Careless;
use super::polite::Experience;
use crate::percentiles::describe;

#[derive(Debug)]
pub(crate) struct Trial {
    pub(crate) kind: &'static str,
    pub(crate) member: usize,
    /// The time since the start of the run.
    pub(crate) at: Duration,
}

#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) trials: Vec<Trial>,
    pub(crate) polite: BTreeMap<Careless, Experience>,
    /// How long the repairs took that no other fault disturbed, by the kind of damage.
    pub(crate) repairs: BTreeMap<&'static str, Vec<Duration>>,
    /// The longest time without an acknowledged write during the live move.
    pub(crate) move_gap: Option<Duration>,
}

impl Record {
    pub(crate) fn statistics(&self) -> Vec<(String, String)> {
        let polite = self.polite.iter().map(|(careless, experience)| {
            (format!("polite client beside {}", careless.name()), experience.to_string())
        });
        let repairs =
            self.repairs.iter().map(|(kind, times)| (format!("repair of {kind}"), describe(times)));
        let gap = self.move_gap.map(|gap| {
            ("longest gap between writes in the move".to_owned(), format!("{} ms", gap.as_millis()))
        });
        polite.chain(repairs).chain(gap).collect()
    }
}
