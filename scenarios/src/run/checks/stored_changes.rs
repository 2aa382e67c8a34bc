//! Runs `detcd backup save --changes` during the faults, and kills it often. The history checkers then compare
//! restores of random revisions with the committed history.

use std::time::Duration;

use detcd_backup_policy::changes::Moment;
use futures_util::FutureExt;
use futures_util::future::select;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::random::Stream;

use super::change_site::SimulatedSite;
use super::findings::{Findings, seconds};
use crate::dice::Dice;
use crate::workload::{Recorder, SavedSnapshot, StopSign, read_snapshot};

const CHECKER: &str = "stored changes";
pub(super) const PERIOD: Duration = Duration::from_secs(4);

#[derive(Clone)]
pub(super) struct StoredChanges {
    pub(super) site: SimulatedSite,
    pub(super) recorder: Recorder,
    pub(super) findings: Findings,
}

impl StoredChanges {
    pub(super) async fn run(&self, stop: &StopSign) {
        *self.site.faults.lock() = Some(self.dice("bucket of changes"));
        let mut dice = self.dice("job of changes");
        while !stop.is_raised() {
            let _ = SimRuntime::timeout(dice.millis(100..=4_000), self.site.job()).await;
            self.check(&mut dice).unwrap_or_else(|problem| self.findings.add(CHECKER, problem));
        }
        *self.site.faults.lock() = None;
    }

    /// In a healed cluster, the job reaches the current revision.
    pub(super) async fn catch_up(&self) {
        let (members, limit) = (&self.site.members, 4 * self.site.timeout());
        let views = members.all().filter_map(|member| members.cluster.look(member, 0));
        let revision = views.map(|view| view.revision).max().unwrap_or(0);
        let waiting = async {
            while !self.site.catalog().route(Moment::Latest).is_ok_and(|it| it.revision >= revision)
            {
                SimRuntime::sleep(PERIOD / 20).await;
            }
        };
        let checked =
            match SimRuntime::timeout(limit, select(self.site.job(), waiting.boxed())).await {
                Ok(_) => self.check(&mut self.dice("last changes")),
                Err(_) => Err(format!(
                    "{} after the faults, revision {revision} is not stored",
                    seconds(limit)
                )),
            };
        checked.unwrap_or_else(|problem| self.findings.add(CHECKER, problem));
    }

    fn check(&self, dice: &mut Dice) -> Result<(), String> {
        self.site.check()?;
        let catalog = self.site.catalog();
        let Some(range) = catalog.revisions().pop() else { return Ok(()) };
        let revision = dice.between(*range.start() as u64..=*range.end() as u64) as i64;
        let route = catalog.route(Moment::Revision(revision))?;
        let stored = self.site.stored(&route);
        let file = stored.restore(&route)?;
        let (restored, _) = read_snapshot(&file).map_err(|error| error.to_string())?;
        if restored != revision {
            return Err(format!("a restore of revision {revision} has revision {restored}"));
        }
        // The revision may be any that the member has had since the start.
        let (member, time) = (stored.member as u64, self.recorder.now());
        self.recorder.saved(SavedSnapshot { called: 0, time, member, file });
        Ok(())
    }

    fn dice(&self, name: &str) -> Dice {
        Dice::new(self.site.members.world.streams().source(Stream::Fault, name))
    }
}
