//! Describes a test: the cluster, the programs, the faults and the checks.

use std::error::Error;
use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::checks::{Check, Condition, Rule};
use crate::failure::Failure;
use crate::machine::Machine;
use crate::{ClientCheck, script, seeds};

const MEMBERS_MAX: usize = 9;
/// The number of programs is limited because their addresses must fit into one /24 network.
const PROGRAMS_MAX: usize = 200;
const NAME_BYTES_MAX: usize = 63;
const DURATION_MIN: Duration = Duration::from_secs(1);
const DURATION_MAX: Duration = Duration::from_secs(3_600);

/// The result of a program. An error fails the test.
pub type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

pub(crate) type Main<S> = Arc<dyn Fn(Machine<S>) -> BoxFuture<'static, Outcome> + Send + Sync>;

/// A test of an application. Each seed starts with a new cluster and with `S::default()` as its state.
#[must_use = "a simulation does nothing until `run` is called"]
pub struct Simulation<S> {
    pub(crate) settings: Settings,
    /// The main function of each program, in the order of `settings.programs`.
    pub(crate) mains: Vec<Main<S>>,
    pub(crate) checks: Vec<Arc<Check<S>>>,
}

#[derive(Debug, Clone)]
pub(crate) struct Settings {
    pub(crate) name: String,
    pub(crate) members: usize,
    pub(crate) programs: Vec<String>,
    /// The fault script. `None` means that each seed draws random faults.
    pub(crate) script: Option<String>,
    pub(crate) has_client_faults: bool,
    pub(crate) client_checks: Vec<ClientCheck>,
    pub(crate) seeds: Range<u64>,
    pub(crate) duration: Duration,
    pub(crate) recovery_limit: Duration,
    pub(crate) real_time_limit: Duration,
}

impl<S: Default + Debug + Send + 'static> Simulation<S> {
    /// Creates a test. Each test needs its own name, because the name selects the folder of its report.
    pub fn new(name: &str) -> Self {
        let settings = Settings {
            name: name.to_owned(),
            members: 3,
            programs: Vec::new(),
            script: None,
            has_client_faults: false,
            client_checks: Vec::new(),
            seeds: 0..20,
            duration: Duration::from_secs(20),
            recovery_limit: Duration::from_secs(60),
            real_time_limit: Duration::from_secs(300),
        };
        Self { settings, mains: Vec::new(), checks: Vec::new() }
    }

    /// The size of the cluster, from 1 to 9. The default is 3.
    pub fn members(mut self, count: usize) -> Self {
        self.settings.members = count;
        self
    }

    /// The seeds to run. The default is `0..20`. The variable `DETCD_SEEDS` overrides them.
    pub fn seeds(mut self, seeds: Range<u64>) -> Self {
        self.settings.seeds = seeds;
        self
    }

    /// Sets how long faults are injected, from one second to one hour of simulated time. The default is 20 seconds.
    pub fn duration(mut self, duration: Duration) -> Self {
        self.settings.duration = duration;
        self
    }

    /// Sets how soon after the faults the [`Self::eventually`] checks must hold, in simulated time. The default is one
    /// minute, and the maximum is one hour.
    pub fn recovery_limit(mut self, limit: Duration) -> Self {
        self.settings.recovery_limit = limit;
        self
    }

    /// The real time that one seed may take. The default is five minutes.
    pub fn real_time_limit(mut self, limit: Duration) -> Self {
        self.settings.real_time_limit = limit;
        self
    }

    /// Replaces the random faults with steps in the scenario language. An empty script injects no fault.
    pub fn script(mut self, script: &str) -> Self {
        self.settings.script = Some(script.to_owned());
        self
    }

    /// Adds faults of calls, leases and watches to the random faults, such as a lost reply.
    pub fn client_faults(mut self) -> Self {
        self.settings.has_client_faults = true;
        self
    }

    /// Applies these checks to the calls of each program. [`ClientCheck::ALL`] has all of them.
    pub fn client_checks(mut self, checks: &[ClientCheck]) -> Self {
        self.settings.client_checks = checks.to_vec();
        self
    }

    /// Adds a machine that runs `main`. If a fault kills the program, its restart calls `main` again. A program whose
    /// `main` has returned is not restarted.
    pub fn program<F>(
        mut self,
        name: &str,
        main: impl Fn(Machine<S>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Outcome> + Send + 'static,
    {
        self.settings.programs.push(name.to_owned());
        self.mains.push(Arc::new(move |machine| Box::pin(main(machine))));
        self
    }

    /// Adds `count` machines that run `main`. Their names are `name-1`, `name-2` and so on.
    pub fn programs<F>(
        self,
        name: &str,
        count: u8,
        main: impl Fn(Machine<S>) -> F + Clone + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Outcome> + Send + 'static,
    {
        (1..=count).fold(self, |it, number| it.program(&format!("{name}-{number}"), main.clone()))
    }

    /// The condition must hold at the start and after every [`Machine::update`].
    pub fn always(self, name: &str, holds: impl Fn(&S) -> bool + Send + Sync + 'static) -> Self {
        self.check(Rule::Always, name, Box::new(holds))
    }

    /// The condition must hold at least once, in at least one seed. Use it to verify that the test reaches an
    /// interesting case.
    pub fn sometimes(self, name: &str, holds: impl Fn(&S) -> bool + Send + Sync + 'static) -> Self {
        self.check(Rule::Sometimes, name, Box::new(holds))
    }

    /// The condition must hold within the recovery limit after the faults. A run ends when all such conditions hold
    /// together.
    pub fn eventually(
        self,
        name: &str,
        holds: impl Fn(&S) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.check(Rule::Eventually, name, Box::new(holds))
    }

    fn check(mut self, rule: Rule, name: &str, holds: Condition<S>) -> Self {
        self.checks.push(Arc::new(Check { rule, name: name.to_owned(), holds }));
        self
    }

    /// Runs the seeds on all cores.
    ///
    /// # Panics
    ///
    /// If [`Self::try_run`] fails.
    #[track_caller]
    pub fn run(self) {
        if let Err(failure) = self.try_run() {
            panic!("{failure}");
        }
    }

    /// Runs the seeds on all cores, and returns the failure of the lowest seed that fails.
    pub fn try_run(self) -> Result<(), Failure> {
        self.settings.validate().map_err(Failure::invalid)?;
        seeds::run_all(&Arc::new(self))
    }
}

impl Settings {
    fn validate(&self) -> Result<(), String> {
        let Self { name, members, programs, duration, recovery_limit, .. } = self;
        validate_name(name)?;
        if !(1..=MEMBERS_MAX).contains(members) {
            return Err(format!("a cluster has 1 to {MEMBERS_MAX} members, not {members}"));
        }
        if !(1..=PROGRAMS_MAX).contains(&programs.len()) {
            return Err(format!("a test has 1 to {PROGRAMS_MAX} programs, not {}", programs.len()));
        }
        if !(DURATION_MIN..=DURATION_MAX).contains(duration) {
            return Err(format!("the duration is one second to one hour, not {duration:?}"));
        }
        if *recovery_limit > DURATION_MAX {
            return Err(format!("the recovery limit is at most one hour, not {recovery_limit:?}"));
        }
        for (index, name) in programs.iter().enumerate() {
            validate_name(name)?;
            if script::is_reserved(name) || programs[..index].contains(name) {
                return Err(format!("the name `{name}` is taken: give the program another one"));
            }
        }
        Ok(())
    }
}

fn validate_name(name: &str) -> Result<(), String> {
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.chars().all(|it| it.is_ascii_alphanumeric() || matches!(it, '-' | '_'));
    is_valid.then_some(()).ok_or_else(|| {
        format!(
            "{name:?} is not a name: begin with a letter, and use at most {NAME_BYTES_MAX} \
             ASCII letters, digits, `-` and `_`"
        )
    })
}
