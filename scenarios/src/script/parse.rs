//! Parses a script into a plan.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::cursor::{Cursor, ParseError};
use super::settings::{MEMBERS_MAX, REQUEST_BYTES_MAX};
use crate::plan::{ClusterPlan, Counter, Floor, Plan, Workload};
use crate::step::{
    Action, LinkEnd, LinkFault, MachineFault, MembershipChange, OtherKind, Reload, Split, Step,
    StepKind, Who,
};

/// The maximum number of requests or leases of a step, because the history keeps them in memory.
const REQUESTS_MAX: u64 = 100_000;
const DURATION_DEFAULT: Duration = Duration::from_secs(10);
/// Words that cannot be names of members.
pub const RESERVED: [&str; 8] =
    ["leader", "follower", "followers", "any", "all", "learner", "clients", "members"];

/// Parses a script into a plan with this name.
pub fn parse(name: &str, text: &str) -> Result<Plan, ParseError> {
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
    for (index, line) in text.lines().enumerate() {
        let mut cursor = Cursor::new(index + 1, line);
        if cursor.peek().is_some() {
            parser.line(&mut cursor)?;
            cursor.end()?;
        }
    }
    parser.check_timing()?;
    parser.check_clocks()?;
    parser.check_speeds()?;
    parser.check_steps()?;
    if parser.plan.about.is_empty() {
        let reason = "the first comment must say what the scenario shows".to_owned();
        return Err(ParseError { line: 1, reason });
    }
    Ok(parser.plan)
}

/// Returns the script's description, which consists of the comment lines at its top.
fn about(text: &str) -> String {
    let comments = text.lines().map_while(|line| line.trim().strip_prefix('#'));
    comments.map(str::trim).collect::<Vec<_>>().join(" ").trim().to_owned()
}

pub(crate) struct Parser {
    pub(super) plan: Plan,
    names: BTreeSet<String>,
    /// The line number of each setting.
    pub(super) settings: BTreeMap<&'static str, usize>,
    /// The line number of each step.
    pub(super) lines: Vec<usize>,
}

pub(crate) type Parsed<T> = Result<T, ParseError>;

impl Parser {
    fn line(&mut self, line: &mut Cursor<'_>) -> Parsed<()> {
        let word = line.word("a setting or a step")?;
        match word {
            "at" => self.step(line),
            "check" => self.floor(line),
            "members" if !self.plan.steps.is_empty() => {
                line.error("`members` must stand before the first step")
            }
            setting => self.setting(setting, line),
        }
    }

    fn floor(&mut self, line: &mut Cursor<'_>) -> Parsed<()> {
        let name = line.word("what is counted")?;
        let Some(counter) = Counter::ALL.into_iter().find(|counter| counter.name() == name) else {
            return line.error(format!("`{name}` is not counted"));
        };
        line.expect(">=")?;
        self.plan.floors.push(Floor { counter, at_least: line.number()? });
        Ok(())
    }

    fn step(&mut self, line: &mut Cursor<'_>) -> Parsed<()> {
        let at = line.moment()?;
        if self.plan.steps.last().is_some_and(|last| last.at.start() > at.start()) {
            return line.error("this step is earlier than the one before it");
        }
        let action = self.action(line)?;
        self.plan.steps.push(Step { at, action });
        self.lines.push(line.number_in_text());
        Ok(())
    }

    fn action(&mut self, line: &mut Cursor<'_>) -> Parsed<Action> {
        let word = line.word("a step")?;
        let Some(kind) = StepKind::of(word) else {
            return line.error(format!("`{word}` is not a step"));
        };
        Ok(match kind {
            StepKind::Machine(kind) => {
                let who = self.who(line)?;
                Action::Machine(who, MachineFault::parse(kind, line)?)
            }
            StepKind::Link(kind) => Action::Link(LinkFault::parse(kind, self, line)?),
            StepKind::Membership(kind) => {
                Action::Membership(MembershipChange::parse(kind, self, line)?)
            }
            StepKind::Upkeep(upkeep) => Action::Upkeep(self.who(line)?, upkeep),
            StepKind::Other(kind) => self.other(kind, line)?,
        })
    }

    fn other(&mut self, kind: OtherKind, line: &mut Cursor<'_>) -> Parsed<Action> {
        Ok(match kind {
            OtherKind::Restart => Action::Restart(self.who(line)?),
            OtherKind::Reload => Action::Reload(self.who(line)?, Reload::parse(line)?),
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
            OtherKind::Grant => {
                let leases = requests(line)?;
                line.expect("leases")?;
                Action::GrantLeases { leases, ttl: line.lasting()? }
            }
            OtherKind::Fill => Action::Fill(requests(line)?),
            OtherKind::Empty => Action::Empty,
            OtherKind::Remember => self.remember(line)?,
            OtherKind::Check => self.serves(line)?,
        })
    }

    fn remember(&mut self, line: &mut Cursor<'_>) -> Parsed<Action> {
        let who = self.who(line)?;
        line.expect("as")?;
        let name = line.word("a name")?;
        let letters = name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '-');
        if !letters || RESERVED.contains(&name) {
            return line.error(format!("`{name}` cannot be a name"));
        }
        self.names.insert(name.to_owned());
        Ok(Action::Remember(who, name.to_owned()))
    }

    fn serves(&self, line: &mut Cursor<'_>) -> Parsed<Action> {
        line.expect("serves")?;
        let via = if line.take("through") { Some(self.who(line)?) } else { None };
        line.expect("within")?;
        Ok(Action::Serves { via, within: line.duration()? })
    }

    pub(crate) fn who(&self, line: &mut Cursor<'_>) -> Parsed<Who> {
        let word = line.word("a member")?;
        Ok(match word {
            "leader" => Who::Leader,
            "follower" => Who::Follower,
            "followers" => Who::Followers,
            "any" => Who::Any,
            "all" => Who::All,
            "learner" => Who::Learner,
            name if self.names.contains(name) => Who::Named(name.to_owned()),
            number => match number.parse() {
                Ok(number) => Who::Member(self.member(number, line)?),
                Err(_) => return line.error(format!("`{word}` is not a member")),
            },
        })
    }

    pub(crate) fn link_end(&self, line: &mut Cursor<'_>) -> Parsed<LinkEnd> {
        if line.take("clients") {
            return Ok(LinkEnd::Clients);
        }
        self.who(line).map(LinkEnd::Members)
    }

    /// The highest member number that the steps so far can create.
    fn numbers(&self) -> usize {
        let founders = self.plan.cluster.members;
        self.plan.steps.iter().fold(founders, |numbers, step| match &step.action {
            Action::Membership(change) => numbers + change.numbers(founders),
            _ => numbers,
        })
    }

    fn member(&self, number: usize, line: &Cursor<'_>) -> Parsed<usize> {
        let members = self.numbers();
        if !(1..=members).contains(&number) {
            return line.error(format!("there is no member {number} of {members}"));
        }
        Ok(number)
    }

    pub(crate) fn split(&self, line: &mut Cursor<'_>) -> Parsed<Split> {
        match line.peek() {
            Some("minority") => {
                line.expect("minority")?;
                Ok(Split::MinorityWith(self.who(line)?))
            }
            Some("majority") => {
                line.expect("majority")?;
                Ok(Split::MajorityWith(self.who(line)?))
            }
            Some("ring") => {
                line.expect("ring")?;
                Ok(Split::Ring)
            }
            _ => self.groups(line),
        }
    }

    fn groups(&self, line: &mut Cursor<'_>) -> Parsed<Split> {
        let mut groups = Vec::new();
        let mut seen = BTreeSet::new();
        while line.take("{") {
            let mut group = BTreeSet::new();
            while !line.take("}") {
                let number = line.count(1..=MEMBERS_MAX)?;
                let member = self.member(number, line)?;
                if !seen.insert(member) {
                    return line.error(format!("member {member} is in two groups"));
                }
                group.insert(member);
            }
            groups.push(group);
        }
        if groups.len() < 2 || groups.iter().any(BTreeSet::is_empty) {
            return line.error("a partition has two groups or more, such as {1} {2 3}");
        }
        // The groups must list every member, unless an earlier step adds members.
        let is_fixed = self.numbers() == self.plan.cluster.members;
        if is_fixed && seen.len() != self.plan.cluster.members {
            return line.error("a partition names every member");
        }
        Ok(Split::Groups(groups))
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
