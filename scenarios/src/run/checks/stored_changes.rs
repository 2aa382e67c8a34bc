//! Runs `detcd backup save --changes` during the faults, and kills it often. The history checkers then compare
//! restores of random revisions and times with the committed history.

use std::time::Duration;

use detcd_backup_policy::changes::{Moment, Time};
use futures_util::FutureExt;
use futures_util::future::select;
use openraft_rt::AsyncRuntime;
use reports::micros;
use sim::SimRuntime;
use sim::random::Stream;

use super::change_site::SimulatedSite;
use super::findings::{Findings, seconds};
use super::restored_moments;
use crate::dice::Dice;
use crate::run::model_log::ModelLog;
use crate::workload::{Recorder, SavedSnapshot, StopSign, read_snapshot};

const CHECKER: &str = "stored changes";
pub(super) const PERIOD: Duration = Duration::from_secs(4);

#[derive(Clone)]
pub(super) struct StoredChanges {
    pub(super) site: SimulatedSite,
    pub(super) recorder: Recorder,
    pub(super) findings: Findings,
    pub(super) model: ModelLog,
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
        let (revisions, times) = (catalog.revisions(), catalog.times());
        let mut within =
            |first: i64, last: i64| first + dice.below(last.abs_diff(first) + 1) as i64;
        let revisions = revisions.iter().map(|it| Moment::Revision(within(*it.start(), *it.end())));
        let mut moments = Vec::from_iter(revisions);
        moments.extend(times.iter().map(|it| Moment::Time(Time(within(it.start().0, it.end().0)))));
        moments.into_iter().try_for_each(|moment| self.restore(moment))
    }

    fn restore(&self, moment: Moment) -> Result<(), String> {
        let route = self.site.catalog().route(moment)?;
        let stored = self.site.stored(&route);
        let file = stored.restore(&route)?;
        let (revision, _) = read_snapshot(&file).map_err(|error| error.to_string())?;
        let (Time(time), is_asked) = match moment {
            Moment::Time(time) => (time, true),
            _ if moment == Moment::Revision(revision) => (route.time, false),
            _ => return Err(format!("a restore of {moment:?} has revision {revision}")),
        };
        let age = (Time::now::<SimRuntime>().0 - time).unsigned_abs() * 1_000;
        let time = (self.recorder.now().saturating_sub(age), is_asked);
        let slack = micros(10 * self.site.client.slack());
        self.model.timeline(|it| restored_moments::check(it, &file, revision, time, slack))?;
        // The revision may be any that the member has had since the start.
        let (member, time) = (stored.member as u64, self.recorder.now());
        self.recorder.saved(SavedSnapshot { called: 0, time, member, file });
        Ok(())
    }

    fn dice(&self, name: &str) -> Dice {
        Dice::new(self.site.members.world.streams().source(Stream::Fault, name))
    }
}
