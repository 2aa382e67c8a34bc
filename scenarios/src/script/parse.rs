//! Parses a script into a plan.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use scenario_language::{Cursor, ParseError, ParseErrors, Parsed, Scope, suggestion};

use super::settings::REQUEST_BYTES_MAX;
use crate::plan::{ClusterPlan, Counter, MinimumCount, Plan, Workload};
use crate::step::{
    Accident, Action, LinkFault, MachineFault, MembershipChange, OtherKind, Probe, Reload, Step,
    StepKind, Trigger,
};

/// The maximum number of requests or leases that one step may create. The run's history keeps all of them in memory.
const REQUESTS_MAX: u64 = 100_000;
/// Each request of a `send` step has a connection of its own.
const CONCURRENT_REQUESTS_MAX: u64 = 100;

const DURATION_DEFAULT: Duration = Duration::from_secs(10);
/// Words that cannot be names of members.
pub const RESERVED: [&str; 8] =
    ["leader", "follower", "followers", "any", "all", "learner", "clients", "members"];
/// Maps step names to words that users may write by mistake. Used for "did you mean" hints.
const SYNONYMS: [(&str, &[&str]); 5] = [
    ("kill", &["crash", "murder", "stop", "terminate"]),
    ("pause", &["freeze", "suspend"]),
    ("restart", &["reboot", "revive", "start"]),
    ("cut", &["disconnect", "isolate"]),
    ("heal", &["reconnect", "repair"]),
];

/// Parses a script into a plan with this name.
pub fn parse(name: &str, text: &str) -> Result<Plan, ParseErrors> {
    let mut parser = Parser {
        plan: Plan {
            name: name.to_owned(),
            about: about(text),
            cluster: ClusterPlan::default(),
            workload: Workload::default(),
            duration: DURATION_DEFAULT,
            steps: Vec::new(),
            floors: Vec::new(),
        },
        names: BTreeSet::new(),
        settings: BTreeMap::new(),
        lines: Vec::new(),
    };
    let (mut errors, mut are_settings_valid) = (Vec::new(), true);
    for (index, line) in scenario_language::lines(text).enumerate() {
        let mut cursor = Cursor::new(index + 1, line);
        if let Some(first) = cursor.peek()
            && let Err(error) = parser.line(&mut cursor).and_then(|()| cursor.end())
        {
            are_settings_valid &= matches!(first, "at" | "check");
            errors.push(error);
        }
    }
    // An invalid setting keeps its default, so the consistency checks could report misleading errors.
    if are_settings_valid {
        let checks = [
            Parser::check_timing,
            Parser::check_speeds,
            Parser::check_combinations,
            Parser::check_accidents,
        ];
        errors.extend(parser.late_steps());
        errors.extend(checks.iter().filter_map(|check| check(&parser).err()));
    }
    if parser.plan.about.is_empty() {
        let reason = "the first comment must say what the scenario shows".to_owned();
        errors.push(ParseError { line: 1, reason });
    }
    errors.sort_by_key(|error| error.line);
    if errors.is_empty() { Ok(parser.plan) } else { Err(ParseErrors(errors)) }
}

/// Returns the script's description, which consists of the comment lines at its top.
fn about(text: &str) -> String {
    let lines = scenario_language::lines(text).map(str::trim).skip_while(|line| line.is_empty());
    let comments = lines.map_while(|line| line.strip_prefix('#'));
    comments.map(str::trim).collect::<Vec<_>>().join(" ").trim().to_owned()
}

pub(super) struct Parser {
    pub(super) plan: Plan,
    names: BTreeSet<String>,
    /// The line number of each setting.
    pub(super) settings: BTreeMap<&'static str, usize>,
    /// The line number of each step.
    pub(super) lines: Vec<usize>,
}

impl Parser {
    fn scope(&self) -> Scope<'_> {
        let founders = self.plan.cluster.members;
        let numbers = self.plan.steps.iter().fold(founders, |numbers, step| match &step.action {
            Action::Membership(change) => numbers + change.numbers(founders),
            _ => numbers,
        });
        Scope { names: &self.names, founders, numbers }
    }

    fn line(&mut self, line: &mut Cursor<'_>) -> Parsed<()> {
        let word = line.word("a setting or a step")?;
        match word {
            "at" => self.step(line),
            "check" => self.minimum(line),
            "members" if !self.plan.steps.is_empty() => {
                line.error("`members` must stand before the first step")
            }
            setting => self.setting(setting, line),
        }
    }

    fn minimum(&mut self, line: &mut Cursor<'_>) -> Parsed<()> {
        let name = line.word("what is counted")?;
        let Some(counter) = Counter::ALL.into_iter().find(|counter| counter.name() == name) else {
            let meant = suggestion(name, Counter::ALL.map(Counter::name));
            return line.error(format!("`{name}` is not counted{meant}"));
        };
        line.expect(">=")?;
        self.plan.floors.push(MinimumCount { counter, at_least: line.number()? });
        Ok(())
    }

    fn step(&mut self, line: &mut Cursor<'_>) -> Parsed<()> {
        let at = line.moment()?;
        let is_early = self.plan.steps.last().is_some_and(|last| last.at.start() > at.start());
        let action = self.action(line)?;
        self.plan.steps.push(Step { at, action });
        self.lines.push(line.number_in_text());
        if is_early { line.error("this step is earlier than the one before it") } else { Ok(()) }
    }

    fn action(&mut self, line: &mut Cursor<'_>) -> Parsed<Action> {
        let word = line.word("a step")?;
        let Some(kind) = StepKind::of(word) else {
            let synonym = SYNONYMS.iter().find(|(_, others)| others.contains(&word));
            let meant = synonym.map_or(word, |(step, _)| step);
            let meant = suggestion(meant, StepKind::all().map(StepKind::name));
            return line.error(format!("`{word}` is not a step{meant}"));
        };
        Ok(match kind {
            StepKind::Machine(kind) => {
                let who = self.scope().who_before(kind.leading_numbers(), line)?;
                Action::Machine(who, MachineFault::parse(kind, line)?)
            }
            StepKind::Accident(kind) => {
                let saved = self.plan.accidents().filter_map(Accident::saves).collect::<Vec<_>>();
                Action::Accident(self.scope().who(line)?, Accident::parse(kind, &saved, line)?)
            }
            StepKind::Link(kind) => Action::Link(LinkFault::parse(kind, &self.scope(), line)?),
            StepKind::Membership(kind) => {
                Action::Membership(MembershipChange::parse(kind, &self.scope(), line)?)
            }
            StepKind::Upkeep(upkeep) => Action::Upkeep(self.scope().who(line)?, upkeep),
            StepKind::Other(kind) => self.other(kind, line)?,
        })
    }

    fn other(&mut self, kind: OtherKind, line: &mut Cursor<'_>) -> Parsed<Action> {
        Ok(match kind {
            OtherKind::Restart => Action::Restart(self.scope().who(line)?),
            OtherKind::Reload => Action::Reload(self.scope().who(line)?, Reload::parse(line)?),
            OtherKind::Heal => Action::Heal,
            OtherKind::Compact => {
                let keep = if line.take("keep") { line.number()? } else { 0 };
                Action::Compact { keep }
            }
            OtherKind::Burst => {
                let puts = requests(line)?;
                let bytes = if line.take("of") { sized(line)? } else { 0 };
                Action::Burst { puts, bytes }
            }
            OtherKind::Send => {
                let count = line.count(1..=CONCURRENT_REQUESTS_MAX)?;
                let probe =
                    line.one_of("`reads` or `writes`", &[Probe::Read, Probe::Write], |probe| {
                        match probe {
                            Probe::Read => "reads",
                            Probe::Write => "writes",
                        }
                    })?;
                line.expect("through")?;
                Action::Send { count, probe, via: self.scope().who(line)? }
            }
            OtherKind::Grant => {
                let leases = requests(line)?;
                line.expect("leases")?;
                Action::GrantLeases { leases, ttl: line.lasting()? }
            }
            OtherKind::Fill => Action::Fill(requests(line)?),
            OtherKind::Empty => Action::Empty,
            OtherKind::Remember => Action::Remember(self.scope().one(line)?, self.name(line)?),
            OtherKind::Check => self.serves(line)?,
            OtherKind::Await => {
                let (trigger, name) =
                    (line.one_of("an event", Trigger::ALL, Trigger::name)?, self.name(line)?);
                line.expect("within")?;
                Action::Await { trigger, name, within: line.duration()? }
            }
        })
    }

    /// Parses and defines a name, such as `as old`.
    fn name(&mut self, line: &mut Cursor<'_>) -> Parsed<String> {
        line.expect("as")?;
        let name = line.word("a name")?;
        let letters = name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '-');
        if !letters || RESERVED.contains(&name) {
            return line.error(format!("`{name}` cannot be a name"));
        }
        self.names.insert(name.to_owned());
        Ok(name.to_owned())
    }

    fn serves(&self, line: &mut Cursor<'_>) -> Parsed<Action> {
        line.expect("serves")?;
        let probe = if line.take("reads") { Probe::Read } else { Probe::Write };
        let via = if line.take("through") { Some(self.scope().who(line)?) } else { None };
        line.expect("within")?;
        Ok(Action::Serves { probe, via, within: line.duration()? })
    }
}

/// Parses a size, such as `4096 bytes`.
fn sized(line: &mut Cursor<'_>) -> Parsed<usize> {
    let bytes = line.count(1..=REQUEST_BYTES_MAX)?;
    line.expect("bytes")?;
    Ok(bytes)
}

fn requests(line: &mut Cursor<'_>) -> Parsed<u64> {
    Ok(line.count(1..=REQUESTS_MAX)? as u64)
}
