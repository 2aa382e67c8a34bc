//! A life of a log or a database lasts from its opening to a stop or a crash. Some lives get a disk fault.
//!
//! A [`Trouble::Violation`] here is an error of the component, which a fault excuses once it has struck. Nothing
//! excuses a wrong answer.

use std::fmt::Display;
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft_rt::AsyncRuntime;
use send_wrapper::SendWrapper;
use sim::disk::{Aim, Call, Faults, SimDisk, Timing};
use sim::{SimRuntime, Streams};

use crate::dice::Dice;
use crate::run::operator::drills::lab::Lab;
use crate::run::operator::mistakes::{Checked, Trouble};

const LIFE_MAX: Duration = Duration::from_secs(600);
/// A count of disk calls that no life reaches.
const NEVER: u64 = 1 << 60;

/// Like `require`, but no fault excuses the problem.
pub(super) fn verify(holds: bool, problem: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(Trouble::WrongAnswer(problem())) }
}

/// Turns an error of the component into a violation, which [`Bench::excuse`] accepts only after a disk fault.
pub(super) fn working<T>(action: &str, result: Result<T, impl Display>) -> Checked<T> {
    result.map_err(|error| Trouble::Violation(format!("{action} fails: {error}")))
}

/// rustc cannot prove that some futures of the storage are `Send` for a concrete runtime. A run has only one thread.
pub(super) fn local<'a, T>(work: impl Future<Output = T> + 'a) -> BoxFuture<'a, T> {
    Box::pin(SendWrapper::new(work))
}

pub(super) async fn in_time<T>(work: impl Future<Output = Checked<T>>) -> Checked<T> {
    let hang = |_| Err(Trouble::WrongAnswer("a call never returns".to_owned()));
    SimRuntime::timeout(LIFE_MAX, local(work)).await.unwrap_or_else(hang)
}

/// A disk without a machine. After a crash, the old tasks run on, but their disk calls fail.
pub(super) struct Bench {
    pub(super) disk: SimDisk,
    pub(super) dice: Dice,
    is_armed: bool,
    /// The count of faults that struck in earlier lives.
    strikes: u64,
}

impl Bench {
    pub(super) fn new(lab: &mut Lab, timing: Timing) -> Self {
        lab.members.cluster.kill(1);
        let (streams, trace) = (Streams::new(lab.dice.below(NEVER)), lab.members.world.trace());
        let disk = SimDisk::with_timing("bench", streams, trace.clone(), timing);
        Self { disk, dice: lab.dice.clone(), is_armed: false, strikes: 0 }
    }

    /// Arms at most one fault per life. The chance is lower if the caller expects many `calls`.
    pub(super) fn risk_fault(&mut self, calls: u64) {
        if self.is_armed || self.dice.below(3 * calls / 2) > 0 {
            return;
        }
        self.is_armed = true;
        let call = *self.dice.pick(&Call::ALL);
        match self.dice.below(3) {
            0 => self.disk.power_loss_at(self.dice.between(1..=30)),
            1 => self.disk.set_faults(|it| _ = it.loses_power.insert(call, Aim::next(""))),
            _ => self.disk.set_faults(|it| _ = it.fails.insert(call, Aim::next(""))),
        }
    }

    /// Passes on the result of a life, unless a fault explains its error.
    pub(super) fn excuse(&self, result: Checked) -> Checked {
        let has_struck = self.disk.strikes().values().sum::<u64>() > self.strikes;
        match result {
            // The storage turns a panic into an error.
            Err(Trouble::Violation(error)) if has_struck && !error.contains("panicked") => Ok(()),
            result => result,
        }
    }

    /// Ends the process or cuts the power, and then repairs the disk.
    pub(super) fn crash(&mut self) {
        if self.dice.percent(70) {
            self.disk.power_loss()
        } else {
            self.disk.kill()
        }
        self.disk.set_faults(|it| *it = Faults::default());
        self.disk.power_loss_at(NEVER);
        (self.is_armed, self.strikes) = (false, self.disk.strikes().values().sum());
    }
}
