//! Starts the actors of a run, and counts their work.

use std::collections::BTreeSet;

use super::Run;
use crate::plan::Actor;
use crate::run::actors::callers::Callers;
use crate::run::actors::export::Exporter;
use crate::run::actors::monitor::Monitor;
use crate::workload::{ClientSetup, Machine, Tasks};

impl Run {
    /// `setup` is that of the workload, so callers use its proxy and its protocol.
    pub(super) fn start_actors(&self, setup: &ClientSetup<impl Fn(&str) -> Machine>) -> Tasks {
        let (mut tasks, lasting) = (Tasks::default(), self.plan.duration);
        let (members, findings) = (self.members.clone(), self.findings.clone());
        if self.plan.has_callers() {
            *self.callers.lock() = Some(Callers::start(&self.plan, setup, &self.model, &mut tasks));
        }
        if self.plan.cluster.has(Actor::Settings) {
            self.work.lock().insert(Actor::Settings.description(), 1);
        }
        if self.plan.cluster.has(Actor::Export) {
            let exporter = Exporter { members, recorder: self.recorder.clone(), findings };
            let machine = self.machine("export");
            let exporting = exporter.run(machine.clone(), lasting, tasks.stop.clone());
            tasks.start(&machine, self.counted(Actor::Export, exporting));
        }
        if let Some(monitor) = &self.monitor {
            let machine = Machine::new(monitor.client.clone(), &self.world);
            let scraping = monitor.clone().scrape(machine.clone(), lasting, tasks.stop.clone());
            tasks.start(&machine, self.counted(Actor::Monitor, scraping));
        }
        tasks
    }

    /// `cut_off` are the members that hear no quorum.
    pub(super) async fn check_minority(&self, cut_off: BTreeSet<usize>) {
        if let Some(monitor) = self.monitor.clone() {
            Monitor::check_minority(monitor, cut_off, self.plan.cluster.election_timeout).await;
        }
    }

    pub(super) fn check_calls(&self) {
        if let Some(callers) = self.callers.lock().take() {
            let answers = callers.check(&self.plan, &self.members, &self.model, &self.findings);
            self.work.lock().extend((answers > 0).then(|| (Actor::Callers.description(), answers)));
        }
    }

    fn counted<F: Future<Output = u64>>(
        &self,
        actor: Actor,
        working: F,
    ) -> impl Future<Output = ()> + use<F> {
        let work = self.work.clone();
        async move {
            let count = working.await;
            work.lock().extend((count > 0).then(|| (actor.description(), count)));
        }
    }
}
