//! Implements the command that checks a saved history.

use std::path::Path;

use jepsen_like::checker::{self, Options, Verdict as Opinion, Violation};
use jepsen_like::history::{History, ReadError, read_file};
use reports::{Verdict, grouped, seconds};

use super::screen::{complain, say};
use super::values::RunName;
use super::{CommandError, guarded};
use crate::campaign::find;
use crate::run::checker_options;

/// The number of operations and timestamps shown for a violation.
const WITNESSES_MAX: usize = 12;

/// Runs all checkers on a history. `of` names the run that produced it, and defaults to the run in the file name.
pub(super) fn judge(
    path: &Path,
    of: Option<&RunName>,
    is_beginning: bool,
) -> Result<Verdict, CommandError> {
    let history = read_file(path).map_err(|error| unread(path, error))?;
    let options = options(path, of)?;
    let check = if is_beginning { of_beginning } else { of_all };
    let opinions = guarded(|_| check(&history, &options))?;
    Ok(tell(path, &history, &opinions))
}

/// The verdict of each checker.
type Opinions = Vec<(&'static str, Opinion)>;

fn of_all(history: &History, options: &Options) -> Opinions {
    checker::check(history, options).verdicts
}

fn of_beginning(history: &History, options: &Options) -> Opinions {
    let found = checker::check_cut_off(history, options).into_iter().map(Opinion::Violation);
    found.chain([Opinion::Pass]).map(|opinion| ("beginning", opinion)).collect()
}

fn unread(path: &Path, error: ReadError) -> CommandError {
    match error {
        ReadError::Io(source) => CommandError::Unreadable { path: path.to_owned(), source },
        ReadError::Malformed { line, reason } => {
            let text = reason.to_string();
            // Strips the position from the parser's message. Each line is parsed alone, so the parser always reports
            // line 1.
            let place = format!(" at line {} column {}", reason.line(), reason.column());
            let column = reason.column();
            let reason = text.strip_suffix(&place).unwrap_or(&text).to_owned();
            CommandError::History { path: path.to_owned(), line, column, reason }
        }
    }
}

/// The options for the checkers, such as the clock errors of the run.
fn options(path: &Path, of: Option<&RunName>) -> Result<Options, CommandError> {
    let named = match of {
        Some(run) => Some((find(&run.scenario)?, run.seed)),
        None => by_file_name(path).and_then(|run| Some((find(&run.scenario).ok()?, run.seed))),
    };
    let Some((planner, seed)) = named else {
        complain(&format!(
            "{}: the file name matches no scenario, so clocks are assumed exact; name the run with `--of NAME:SEED`",
            path.display()
        ));
        return Ok(Options::default());
    };
    Ok(checker_options(&planner.plan(seed)))
}

/// Derives the run from the name of a history file: `swarm-7.jsonl` belongs to swarm:7.
fn by_file_name(path: &Path) -> Option<RunName> {
    let (scenario, seed) = path.file_stem()?.to_str()?.rsplit_once('-')?;
    Some(RunName { scenario: scenario.to_owned(), seed: seed.parse().ok()? })
}

fn tell(path: &Path, history: &History, opinions: &Opinions) -> Verdict {
    let mut verdict = Verdict::Pass;
    for (checker, opinion) in opinions {
        match opinion {
            Opinion::Pass => {}
            Opinion::Violation(violation) => {
                verdict = Verdict::Violation;
                tell_violation(violation);
            }
            Opinion::Inconclusive { reason } => {
                verdict = verdict.max(Verdict::Inconclusive);
                say(&format!("  {checker}: inconclusive: {reason}"));
            }
        }
    }
    let events = grouped(history.events.len() as u64);
    let mut checkers: Vec<&str> = opinions.iter().map(|(checker, _)| *checker).collect();
    checkers.dedup();
    let checkers = checkers.join(", ");
    say(&format!("{}: {verdict}: {events} events, judged by {checkers}", path.display()));
    verdict
}

fn tell_violation(violation: &Violation) {
    say(&format!("  {} {}: {}", violation.checker, violation.guarantee, violation.message));
    let operations = violation.operations.iter().map(|op| format!("operation {op}"));
    let times = violation.times.iter().map(|time| format!("at {} s", seconds(*time)));
    operations.chain(times).take(WITNESSES_MAX).for_each(|line| say(&format!("    {line}")));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_run_is_derived_from_the_file_name() {
        let run = |path: &str| by_file_name(Path::new(path)).map(|run| (run.scenario, run.seed));
        assert_eq!(run("a/b/kill-leader-12.jsonl"), Some(("kill-leader".to_owned(), 12)));
        assert_eq!(run("swarm.jsonl"), None);
        assert_eq!(run("swarm-x.jsonl"), None);
    }
}
