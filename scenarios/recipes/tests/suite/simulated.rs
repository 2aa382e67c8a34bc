//! Connects the recipes' programs to a simulation.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;
use std::time::Duration;

use detcd_recipes::programs::{Event, Program};
use detcd_sim::{Machine, Simulation};

/// The lease TTL. It is shorter than most random faults, so that leases expire during faults.
pub(crate) const TTL: Duration = Duration::from_secs(2);
/// The seeds of tests with random faults. `.ci/nightly` runs more.
pub(crate) const SEEDS: Range<u64> = 0..3;

#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) program: String,
    pub(crate) event: Event,
    pub(crate) is_after_faults: bool,
}

/// Everything that the programs of a run have reported.
#[derive(Debug, Default)]
pub(crate) struct Log(pub(crate) Vec<Report>);

impl Log {
    pub(crate) fn events(&self) -> impl Iterator<Item = &Event> {
        self.0.iter().map(|report| &report.event)
    }

    pub(crate) fn of(&self, program: &str) -> Vec<&Event> {
        self.0.iter().filter(|it| it.program == program).map(|it| &it.event).collect()
    }

    pub(crate) fn has_loss(&self) -> bool {
        self.events().any(|event| *event == Event::Lost)
    }

    /// Whether fencing worked: no counter value was written twice, and no lock holder wrote after its successor.
    pub(crate) fn counts_are_fenced(&self) -> bool {
        let mut tokens = BTreeMap::new();
        let are_unique = self.events().all(|event| match event {
            Event::Counted { count, token } => tokens.insert(count, token).is_none(),
            _ => true,
        });
        are_unique && tokens.values().is_sorted()
    }

    /// Returns the program name and fencing token of each counter increment that was reported after the faults ended.
    pub(crate) fn late_counts(&self) -> Vec<(&str, i64)> {
        let late = self.0.iter().filter(|it| it.is_after_faults);
        late.filter_map(|it| match it.event {
            Event::Counted { token, .. } => Some((it.program.as_str(), token)),
            _ => None,
        })
        .collect()
    }
}

pub(crate) fn program(machine: &Machine<Log>) -> Program {
    let (client, machine) = (machine.client(), machine.clone());
    let report = Box::new(move |event: Event| {
        machine.event(&event);
        let (program, is_after_faults) = (machine.name().to_owned(), machine.faults_are_over());
        machine.update(|log| log.0.push(Report { program, event, is_after_faults }));
    });
    Program { client, ttl: TTL, report }
}

/// A simulation that runs `script` for `seconds`, with one seed. The run then ends as soon as its `eventually` checks
/// hold.
pub(crate) fn scripted<S>(name: &str, seconds: u64, script: &str) -> Simulation<S>
where
    S: Default + Debug + Send + 'static,
{
    Simulation::new(name).seeds(0..1).duration(Duration::from_secs(seconds)).script(script)
}
