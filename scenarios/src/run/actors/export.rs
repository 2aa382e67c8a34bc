//! Makes snapshots from copies of the members' files, as `detcdutl snapshot export` does. The history checkers judge
//! them like any other snapshot.

use std::sync::Arc;
use std::time::Duration;

use detcd_node::export::export;
use detcd_node::runtime::Disk;
use jepsen_like::workload::World;
use sim::SimRuntime;
use sim::disk::SimDisk;

use crate::run::checks::findings::Findings;
use crate::run::cluster::members::Members;
use crate::run::operator::mistakes::{files_of, write_all};
use crate::workload::{Machine, Recorder, SavedSnapshot, StopSign, read_snapshot};

const FILE: &str = "exported";
/// The number of exports in a run of the usual length.
const EXPORTS: u32 = 4;

pub(crate) struct Exporter {
    pub(crate) members: Members,
    pub(crate) recorder: Recorder,
    pub(crate) findings: Findings,
}

impl Exporter {
    /// `lasting` is the length of the run. Returns the number of exports.
    pub(crate) async fn run(self, machine: Machine, lasting: Duration, stop: StopSign) -> u64 {
        let (mut dice, mut exports) = (machine.dice("export"), 0);
        let mut due = Duration::ZERO;
        while !stop.is_raised() {
            machine.sleep(dice.millis(10..=60)).await;
            let serving = self.members.serving();
            let Some(&member) = serving.get(dice.index(serving.len())) else { continue };
            // A follower may apply an entry before its own log has it.
            let view = self
                .members
                .cluster
                .look(member, 0)
                .filter(|it| it.durable >= Some(self.members.status(member).applied));
            let disk = self.members.host(member).disk().clone();
            let is_intact = !disk.is_damaged() && disk.astray().is_empty();
            let Some(view) =
                view.filter(|it| is_intact && it.revision > 1 && machine.elapsed() >= due)
            else {
                continue;
            };
            due = machine.elapsed() + dice.around(lasting / EXPORTS);
            exports += 1;
            if let Err(problem) = self.export(member, view.revision).await {
                self.findings.add("export", format!("the export of member {member} {problem}"));
            }
        }
        exports
    }

    /// A copy of the files is what a killed member leaves.
    async fn export(&self, member: usize, applied: i64) -> Result<(), String> {
        let world = &self.members.world;
        let copy = SimDisk::new("copy", world.streams(), world.trace().clone());
        let files = files_of(self.members.host(member).disk());
        write_all(&copy.mount(), &files);
        let target = copy.mount().open(FILE, true).expect("the disk has no fault");
        let exported = export::<SimRuntime>(Arc::new(copy.mount()), target).await;
        exported.map_err(|error| format!("fails: {error}"))?;
        let file = copy.current_bytes(FILE).unwrap_or_default();
        let (revision, _) = read_snapshot(&file).map_err(|error| format!("is invalid: {error}"))?;
        if revision < applied {
            return Err(format!("has revision {revision}, but the member had applied {applied}"));
        }
        // An export includes the entries that are not known to be committed, and a new leader may replace those.
        if revision == applied {
            let (member, time) = (member as u64, self.recorder.now());
            self.recorder.saved(SavedSnapshot { called: 0, time, member, file });
        }
        Ok(())
    }
}
