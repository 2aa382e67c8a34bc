//! Splits a script into steps for programs, steps for their calls, and a plan for the cluster.

use std::ops::RangeInclusive;
use std::time::Duration;

use client_faults::{ClientFault, ClientFaultKind, Promise, Trigger};
use scenarios::dice::Dice;
use scenarios::plan::Plan;
use scenarios::script::{self, Cursor, ParseError, ParseErrors};
use scenarios::step::{OtherKind, StepKind};
use sim::{Stream, Streams};

use crate::simulation::Settings;

/// The settings of the scenario language that apply to applications.
const SETTINGS: [&str; 11] = [
    "election-timeout",
    "heartbeat",
    "snapshot-count",
    "quota",
    "max-request-bytes",
    "auto-compaction",
    "clock-offsets",
    "round-trip",
    "fsync",
    "bandwidth",
    "slow-members",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Kill,
    PowerLoss,
    Restart,
    Pause(Duration),
    Isolate(Duration),
}

#[derive(Debug, Clone)]
pub(crate) struct ProgramStep {
    pub(crate) text: String,
    pub(crate) at: RangeInclusive<Duration>,
    /// An index into `Settings::programs`.
    pub(crate) program: usize,
    pub(crate) action: Action,
}

#[derive(Debug, Clone)]
pub(crate) struct Script {
    pub(crate) text: String,
    pub(crate) cluster: Plan,
    pub(crate) programs: Vec<ProgramStep>,
    pub(crate) clients: Vec<ClientStep>,
    pub(crate) promises: Vec<Promise>,
}

#[derive(Debug, Clone)]
pub(crate) struct ClientStep {
    pub(crate) text: String,
    pub(crate) trigger: Trigger,
    pub(crate) fault: ClientFault,
}

enum Line {
    Program(ProgramStep),
    Client(ClientStep),
    Promise(Promise),
    Cluster,
}

/// Whether `name` is a script keyword or a reserved host name, and so cannot name a program.
pub(crate) fn is_reserved(name: &str) -> bool {
    let is_member = name.strip_prefix('n').is_some_and(|rest| rest.parse::<u8>().is_ok());
    is_member
        || script::RESERVED.contains(&name)
        || matches!(name, "cluster" | "script" | "localhost")
}

/// Whether application tests support this kind of step. Some steps need the built-in clients or the operator, and
/// application tests have neither.
pub(crate) fn is_supported(kind: StepKind) -> bool {
    use OtherKind::{Compact, Heal, Remember, Restart};
    match kind {
        StepKind::Machine(_) | StepKind::Link(_) => true,
        StepKind::Other(kind) => matches!(kind, Compact | Heal | Remember | Restart),
        StepKind::Membership(_) | StepKind::Upkeep(_) | StepKind::Accident(_) => false,
    }
}

pub(crate) fn parse(text: &str, settings: &Settings, seed: u64) -> Result<Script, ParseErrors> {
    let Settings { name, members, duration, .. } = settings;
    let mut cluster = format!("# {name}\nmembers {members}\nduration {}ms\n", duration.as_millis());
    let header_lines = cluster.lines().count();
    let (mut programs, mut lines, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    let (mut clients, mut promises) = (Vec::new(), Vec::new());
    for (number, line) in (1..).zip(scenario_language::lines(text).map(str::trim)) {
        match parse_line(number, line, settings, &lines, seed) {
            Ok(Line::Program(step)) => programs.push(step),
            Ok(Line::Client(step)) => clients.push(step),
            Ok(Line::Promise(promise)) => promises.push(promise),
            Ok(Line::Cluster) => cluster.push_str(line),
            Err(error) => errors.push(error),
        }
        cluster.push('\n');
        lines.push(line);
    }
    let in_own_terms = |ParseError { line, mut reason }| {
        if reason.ends_with("is not a member") {
            reason += &format!(", and the programs are {}", settings.programs.join(", "));
        }
        ParseError { line: line.saturating_sub(header_lines), reason }
    };
    match script::parse(name, &cluster) {
        Ok(cluster) if errors.is_empty() => {
            return Ok(Script {
                text: lines.join("\n") + "\n",
                cluster,
                programs,
                clients,
                promises,
            });
        }
        Ok(_) => {}
        Err(ParseErrors(more)) => errors.extend(more.into_iter().map(in_own_terms)),
    }
    errors.sort_by_key(|error| error.line);
    Err(ParseErrors(errors))
}

fn parse_line(
    number: usize,
    text: &str,
    settings: &Settings,
    earlier: &[&str],
    seed: u64,
) -> Result<Line, ParseError> {
    let line = &mut Cursor::new(number, text);
    if let Some(promise) = Promise::parse(line)? {
        return line.end().map(|()| Line::Promise(promise));
    }
    let trigger =
        Trigger::parse(line, &mut Dice::new(Streams::new(seed).source(Stream::Fault, text)))?;
    match (trigger, line.peek().and_then(ClientFaultKind::of)) {
        (None, _) | (Some(Trigger::At(_)), None) => {
            Ok(program_step(number, text, settings, earlier)?.map_or(Line::Cluster, Line::Program))
        }
        (Some(trigger), _) => {
            let mut start = Cursor::new(number, text);
            if start.take("at") {
                check_time(*start.moment()?.end(), settings, line)?;
            }
            let kind = line.one_of("a fault", ClientFaultKind::ALL, ClientFaultKind::name)?;
            let fault = ClientFault::parse(kind, &trigger, line)?;
            line.end().map(|()| Line::Client(ClientStep { text: text.to_owned(), trigger, fault }))
        }
    }
}

fn check_time(at: Duration, settings: &Settings, line: &Cursor<'_>) -> Result<(), ParseError> {
    if at > settings.duration {
        return line
            .error(format!("this step is later than the duration of {:?}", settings.duration));
    }
    Ok(())
}

/// Parses a script line as a step for a program. Returns `None` for all other lines, which the cluster's parser
/// handles.
fn program_step(
    number: usize,
    text: &str,
    settings: &Settings,
    earlier: &[&str],
) -> Result<Option<ProgramStep>, ParseError> {
    let mut line = Cursor::new(number, text);
    if !line.take("at") {
        return validate_setting(line, earlier).map(|()| None);
    }
    let (at, verb, target) = (line.moment()?, line.word("a step")?, line.peek());
    let program = settings.programs.iter().position(|name| Some(name.as_str()) == target);
    let Some(program) = program else {
        if verb == "isolate" {
            let programs = settings.programs.join(", ");
            return line.error(format!("`isolate` needs one of the programs {programs}"));
        }
        if StepKind::of(verb).is_some_and(|kind| !is_supported(kind)) {
            return line.error(format!("tests of applications do not support the step `{verb}`"));
        }
        return Ok(None);
    };
    line.word("a program")?;
    let action = match verb {
        "kill" => Action::Kill,
        "power-loss" => Action::PowerLoss,
        "restart" => Action::Restart,
        "pause" => Action::Pause(line.lasting()?),
        "isolate" => Action::Isolate(line.lasting()?),
        _ => return line.error("a program accepts kill, power-loss, restart, pause and isolate"),
    };
    line.end()?;
    check_time(*at.end(), settings, &line)?;
    Ok(Some(ProgramStep { text: text.to_owned(), at, program, action }))
}

fn validate_setting(mut line: Cursor<'_>, earlier: &[&str]) -> Result<(), ParseError> {
    match line.peek() {
        None | Some("check") => Ok(()),
        Some(word @ ("members" | "duration")) => {
            line.error(format!("set `{word}` with `Simulation::{word}`"))
        }
        Some(word) if !SETTINGS.contains(&word) => {
            line.error(format!("{word:?} is not one of the settings {}", SETTINGS.join(", ")))
        }
        // Detects duplicate settings here. The scenario parser's message would cite a wrong line number, because it
        // also counts the generated header lines.
        Some(word) if earlier.iter().any(|it| it.split_whitespace().next() == Some(word)) => {
            line.error(format!("`{word}` is set twice"))
        }
        Some(_) => Ok(()),
    }
}
