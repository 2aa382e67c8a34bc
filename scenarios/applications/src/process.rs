//! Starts programs on their machines and injects their faults.

use std::time::Duration;

use futures_util::future::BoxFuture;
use sim::network::{Farewell, HostId};
use sim::random::Key;
use sim::{Host, Stream, World};

use crate::failure::FailureKind;
use crate::journal::Journal;
use crate::network::Interface;
use crate::script::{Action, ProgramStep};
use crate::simulation::Outcome;
use crate::tokio_driver::Driver;

#[derive(Debug)]
pub(crate) struct ProgramFault {
    pub(crate) program: String,
    pub(crate) text: &'static str,
    pub(crate) from: Duration,
    /// When the fault ends. `None` if the program is still down or paused.
    pub(crate) to: Option<Duration>,
}

pub(crate) struct Process {
    world: World,
    host: Host,
    paused_until: Option<Duration>,
    is_killed: bool,
    pub(crate) faults: Vec<ProgramFault>,
    /// The steps that had no effect.
    pub(crate) idle_steps: Vec<String>,
}

impl Process {
    pub(crate) fn start(
        world: &World,
        host: Host,
        journal: Journal,
        main: impl Fn(Interface) -> BoxFuture<'static, Outcome> + Send + Sync + 'static,
    ) -> Self {
        let (name, network) = (host.name().to_owned(), world.network().clone());
        host.start(move |around| {
            let (name, network, journal) = (name.clone(), network.clone(), journal.clone());
            let (id, driver) = (around.network.id(), Driver::new());
            let main = main(Interface { network: around.network, wakeup: driver.wakeup.clone() });
            async move {
                journal.event(&name, "started");
                match driver.run(main).await {
                    Ok(()) => journal.event(&name, "finished"),
                    Err(what) => {
                        journal.fail(FailureKind::Program, &format!("{name} {what}"), None)
                    }
                }
                // Closes all sockets of the program now. If left to tokio, they would close as it drops the remaining
                // tasks, in a nondeterministic order.
                network.process_ended(id, Farewell::Closed);
            }
        });
        let (world, faults, idle_steps) = (world.clone(), Vec::new(), Vec::new());
        Self { world, host, paused_until: None, is_killed: false, faults, idle_steps }
    }

    pub(crate) fn id(&self) -> HostId {
        self.host.id()
    }

    /// Executes the steps at their times, counted from now, and ends all faults after `duration`.
    pub(crate) async fn inject(
        &mut self,
        steps: Vec<&ProgramStep>,
        duration: Duration,
        hosts: &[HostId],
    ) {
        let (start, streams) = (self.world.true_time(), self.world.streams());
        let moment = |step: &ProgramStep| {
            let draw = streams.draw(Stream::Fault, Key::of("moment of a step").text(&step.text));
            draw.duration(&(*step.at.start()..*step.at.end()))
        };
        let mut steps: Vec<_> = steps.into_iter().map(|step| (moment(step), step)).collect();
        steps.sort_by_key(|(at, _)| *at);
        for (at, step) in steps {
            self.wait_until(start + at).await;
            if !self.perform(step.action, duration - at, hosts) {
                self.idle_steps.push(step.text.clone());
            }
        }
        self.wait_until(start + duration).await;
        self.resume();
        self.perform(Action::Restart, Duration::ZERO, hosts);
    }

    async fn wait_until(&mut self, at: Duration) {
        if let Some(until) = self.paused_until.filter(|until| *until <= at) {
            self.world.until(until).await;
            self.resume();
        }
        self.world.until(at).await;
    }

    /// Returns whether the action had an effect.
    fn perform(&mut self, action: Action, time_left: Duration, hosts: &[HostId]) -> bool {
        let is_running = self.host.is_running();
        match action {
            Action::Pause(Duration::ZERO) | Action::Isolate(Duration::ZERO) => return false,
            Action::Kill if is_running => self.kill(Farewell::Closed, "killed"),
            Action::PowerLoss if is_running => self.kill(Farewell::Silent, "power lost"),
            Action::Restart if self.is_killed => {
                self.is_killed = false;
                self.end_outage();
                self.host.restart();
            }
            Action::Pause(lasting) if is_running && self.paused_until.is_none() => {
                self.paused_until = Some(self.world.true_time() + lasting);
                self.host.pause();
                self.record("paused", None);
            }
            Action::Isolate(lasting) if is_running || self.is_killed => {
                self.isolate(lasting.min(time_left), hosts);
            }
            _ => return false,
        }
        true
    }

    fn kill(&mut self, farewell: Farewell, text: &'static str) {
        self.resume();
        self.is_killed = true;
        self.host.kill(farewell);
        self.record(text, None);
    }

    /// Isolates the program by delaying all its traffic for `lasting`. The links are not cut, because a `heal` step for
    /// the cluster would restore cut links too early.
    fn isolate(&mut self, lasting: Duration, hosts: &[HostId]) {
        for other in hosts.iter().filter(|other| **other != self.id()) {
            self.world.network().clog(self.id(), *other, lasting);
            self.world.network().clog(*other, self.id(), lasting);
        }
        self.record("isolated", Some(lasting));
    }

    fn resume(&mut self) {
        if self.paused_until.take().is_some() {
            self.host.resume();
            self.end_outage();
        }
    }

    fn record(&mut self, text: &'static str, lasting: Option<Duration>) {
        let (program, from) = (self.host.name().to_owned(), self.world.script_time());
        self.faults.push(ProgramFault { program, text, from, to: lasting.map(|it| from + it) });
    }

    fn end_outage(&mut self) {
        for fault in &mut self.faults {
            fault.to.get_or_insert(self.world.script_time());
        }
    }
}

impl Drop for Process {
    /// Resumes a paused program. If it stayed paused, the executor would run the program's destructors while holding
    /// the executor's own lock.
    fn drop(&mut self) {
        self.resume();
    }
}
