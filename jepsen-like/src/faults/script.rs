//! Reads and prints schedules in the scenario language.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use scenario_language::{Cursor, LinkFault, LinkFaultKind, Parsed, Scope, Span, suggestion};

use super::links::{effect, selects};
use super::{Fault, Step, old_syntax};

/// The limit of any time in a script. A fault without an end lasts this long, so the end of its round heals it.
const WEEK: Duration = Duration::from_secs(7 * 24 * 3_600);
const MACHINE_STEPS: [&str; 8] =
    ["kill", "terminate", "restart", "pause", "slow-disk", "fail-disk", "fill-disk", "step-clock"];

/// Faults sorted by time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Schedule {
    pub(crate) steps: Vec<Step>,
}

enum Action {
    Begin(Vec<Fault>, Duration),
    Restart(Vec<usize>),
    Heal,
}

impl Schedule {
    /// Parses the steps for a cluster of `members` members. The lines may come in any order.
    pub(crate) fn parse(text: &str, members: usize) -> Parsed<Self> {
        let scope = Scope { names: &BTreeSet::new(), founders: members, numbers: members };
        let mut actions = Vec::new();
        for (number, line) in (1..).zip(scenario_language::lines(text).map(old_syntax::translate)) {
            let mut line = Cursor::new(number, &line).with_span_max(WEEK);
            if line.peek().is_some() {
                line.expect("at")?;
                actions.push((line.duration()?, action(&scope, &mut line)?));
                line.end()?;
            }
        }
        actions.sort_by_key(|(at, _)| *at);
        let (mut steps, mut open) = (Vec::<Step>::new(), Vec::new());
        for (at, action) in actions {
            if let Action::Begin(faults, lasting) = action {
                open.extend(steps.len()..steps.len() + faults.len());
                steps.extend(faults.into_iter().map(|fault| Step { at, fault, lasting }));
                continue;
            }
            open.retain(|index| {
                let step = &mut steps[*index];
                if action.ends(&step.fault) {
                    step.lasting = step.lasting.min(at - step.at);
                }
                step.at + step.lasting > at
            });
        }
        Ok(Self { steps })
    }

    pub(crate) fn steps_clocks(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.fault, Fault::StepClock(..)))
    }
}

impl Action {
    fn ends(&self, fault: &Fault) -> bool {
        match (self, fault) {
            (Self::Restart(members), Fault::Kill(member) | Fault::Terminate(member)) => {
                members.contains(member)
            }
            (Self::Heal, Fault::Link(fault)) => !matches!(fault, LinkFault::Degrade { .. }),
            _ => false,
        }
    }
}

fn action(scope: &Scope<'_>, line: &mut Cursor<'_>) -> Parsed<Action> {
    let word = line.word("a step")?;
    if let Some(kind) = LinkFaultKind::ALL.iter().find(|kind| kind.name() == word) {
        return link_step(LinkFault::parse(*kind, scope, line)?, line);
    }
    match word {
        "heal" => Ok(Action::Heal),
        _ if MACHINE_STEPS.contains(&word) => machine_step(word, scope, line),
        _ => {
            let links = LinkFaultKind::ALL.iter().map(|kind| kind.name());
            let meant = suggestion(word, links.chain(MACHINE_STEPS));
            line.error(format!("`{word}` is not a step of real clusters{meant}"))
        }
    }
}

fn link_step(fault: LinkFault, line: &Cursor<'_>) -> Parsed<Action> {
    let lasting = match (&fault, effect(&fault, 1, 1)) {
        (
            LinkFault::Partition(_, time) | LinkFault::Cut(.., time) | LinkFault::OneWay(.., time),
            Some(_),
        ) => time.unwrap_or(WEEK),
        (LinkFault::Degrade { lasting, .. }, Some(_)) => *lasting,
        _ => {
            return line.error(
                "real clusters support `partition`, `cut`, `one-way`, `delay` and `lose`, \
                 between members that are selected by number or with `all`",
            );
        }
    };
    Ok(Action::Begin(vec![Fault::Link(fault)], lasting))
}

fn machine_step(word: &str, scope: &Scope<'_>, line: &mut Cursor<'_>) -> Parsed<Action> {
    let who = scope.who_before(usize::from(word == "step-clock"), line)?;
    if selects(&who, 1).is_none() {
        return line.error(format!(
            "real clusters select members by number or with `all`, not with `{who}`"
        ));
    }
    let members = (1..=scope.numbers).filter(|member| selects(&who, *member) == Some(true));
    let faults = match word {
        "restart" => return Ok(Action::Restart(members.collect())),
        "kill" => members.map(Fault::Kill).collect(),
        "terminate" => members.map(Fault::Terminate).collect(),
        "pause" => members.map(Fault::Pause).collect(),
        "slow-disk" => {
            line.expect("by")?;
            let by = line.duration()?;
            members.map(|member| Fault::SlowDisk(member, by)).collect()
        }
        "fail-disk" => {
            line.expect("sync")?;
            let after = successful_calls(line)?;
            members.map(|member| Fault::FailingDisk(member, after)).collect()
        }
        "fill-disk" => {
            let after = successful_calls(line)?;
            members.map(|member| Fault::FullDisk(member, after)).collect()
        }
        _ => {
            let millis = line.signed(WEEK.as_secs() * 1_000)?;
            if millis % 1_000 != 0 {
                return line.error("real clocks step by whole seconds: write a multiple of 1000");
            }
            members.map(|member| Fault::StepClock(member, millis / 1_000)).collect()
        }
    };
    let may_stay = matches!(word, "kill" | "terminate" | "step-clock");
    let lasting = if may_stay && line.peek().is_none() { WEEK } else { line.lasting()? };
    Ok(Action::Begin(faults, lasting))
}

fn successful_calls(line: &mut Cursor<'_>) -> Parsed<u32> {
    if line.take("after") { line.small(0..=u32::MAX.into()) } else { Ok(0) }
}

/// Prints a drawn schedule. Separate steps end outages and clock steps, as in a simulation.
impl Display for Schedule {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let mut lines: Vec<(Duration, String)> = Vec::new();
        let mut last_restarts = BTreeMap::<usize, usize>::new();
        for Step { at, fault, lasting } in &self.steps {
            let end = *at + *lasting;
            match *fault {
                Fault::Kill(member) | Fault::Terminate(member) => {
                    lines.push((*at, fault.to_string()));
                    // A member restarts only after the last of its overlapping outages.
                    match last_restarts.get(&member).map(|index| &mut lines[*index].0) {
                        Some(restart) if *restart > *at => *restart = end.max(*restart),
                        _ => {
                            last_restarts.insert(member, lines.len());
                            lines.push((end, format!("restart {member}")));
                        }
                    }
                }
                Fault::StepClock(member, seconds) => {
                    let back = Fault::StepClock(member, -seconds);
                    lines.extend([(*at, fault.to_string()), (end, back.to_string())]);
                }
                Fault::Link(_) => lines.push((*at, fault.to_string())),
                _ => lines.push((*at, format!("{fault} for {}", Span(*lasting)))),
            }
        }
        lines.sort_by_key(|(at, _)| *at);
        lines.iter().try_for_each(|(at, step)| writeln!(out, "at {} {step}", Span(*at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD_SYNTAX: &str = "\
at 1s kill 2 for 3s
at 2500ms kill-all for 100ms
at 3s terminate 1 for 1s
at 4s pause 3 for 2s
at 5s isolate 1 for 2s
at 6s cut 1 - 2 for 2s
at 7s one-way 3 - 1 for 2s
at 8s delay by 50ms..250ms for 4s
at 9s lose 20 percent for 4s
at 10s slow-disk 2 by 200ms for 9s
at 11s failing-disk 2 after 50 for 9s
at 12s full-disk 3 after 9 for 9s
at 13s step-clock 1 by -90s for 2s
at 14s lose 0 percent for 1s
at 7200s kill 1 for 1s # beyond the hour of a simulation
";

    const TRANSLATED: &str = "\
at 1s kill 2
at 2500ms kill 1
at 2500ms kill 2
at 2500ms kill 3
at 2600ms restart 1
at 2600ms restart 3
at 3s terminate 1
at 4s restart 2
at 4s restart 1
at 4s pause 3 for 2s
at 5s cut 1 from all for 2s
at 6s cut 1 from 2 for 2s
at 7s one-way 3 -> 1 for 2s
at 8s delay all - all by 50ms..250ms for 4s
at 9s lose all - all 20 percent for 4s
at 10s slow-disk 2 by 200ms for 9s
at 11s fail-disk 2 sync after 50 for 9s
at 12s fill-disk 3 after 9 for 9s
at 13s step-clock 1 -90000
at 15s step-clock 1 90000
at 7200s kill 1
at 7201s restart 1
";

    fn parse(text: &str) -> Schedule {
        Schedule::parse(text, 3).expect("the script is valid")
    }

    #[test]
    fn files_in_the_old_syntax_still_load() {
        assert_eq!(parse(OLD_SYNTAX).to_string(), TRANSLATED);
    }

    #[test]
    fn restart_and_heal_end_the_faults_before_them() {
        let schedule = parse(include_str!("../../schedules/every-shared-step.txt"));
        for step in &schedule.steps {
            let stays = matches!(step.fault, Fault::StepClock(..));
            assert_eq!(step.lasting, if stays { WEEK } else { Duration::from_secs(1) }, "{step:?}");
        }
        let killed: Vec<_> = schedule.steps[..2].iter().map(|step| &step.fault).collect();
        assert_eq!((killed, schedule.steps.len()), (vec![&Fault::Kill(2), &Fault::Kill(3)], 10));
        let untouched =
            parse("at 0s kill 1\nat 0s lose 1 - 2 5 percent for 9s\nat 1s heal\nat 1s restart 2");
        assert!(untouched.steps.iter().all(|step| step.lasting >= Duration::from_secs(9)));
    }

    #[test]
    fn the_schedule_of_kills_is_valid() {
        let schedule = parse(include_str!("../../schedules/kills.txt"));
        assert!(schedule.steps.iter().all(|step| step.fault == Fault::Kill(1)));
        assert_eq!(schedule.steps.len(), 40);
    }

    #[test]
    fn errors_name_the_line_and_the_word() {
        for (text, expected) in [
            ("\nat 1s kill x for 1s", "line 2: `x` is not a member"),
            ("at 1s kill 4", "there is no member 4 of 3"),
            ("at 1s explode 1 for 1s", "`explode` is not a step"),
            ("kill 1", "expected `at`"),
            ("at 1s pause 1", "expected `for`"),
            ("at 99999999s kill 1 for 1s", "is more than 604800s"),
            ("at 1s step-clock 1 by -700000s for 1s", "is not between"),
            ("at 1s step-clock 1 5", "whole seconds"),
            ("at 1s kill leader", "not with `leader`"),
            ("at 1s cut 2 from leader", "selected by number"),
            ("at 1s clog 2 - 3 for 1s", "real clusters support"),
        ] {
            let problem = Schedule::parse(text, 3).expect_err(text).to_string();
            assert!(problem.contains(expected), "{problem}");
        }
    }
}
