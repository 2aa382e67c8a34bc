//! Writes the scripts, the replay commands and the pages of a campaign.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use client_faults::{Habits, Promise};
use reports::{Campaign, Run, Scenario, Shrunk, Table, Verdict, micros};
use scenario_language::Span;

use super::Runner;
use super::trial::Trial;
use crate::Result;
use crate::cli::quoted;
use crate::script::Step;

const SCENARIO: &str = "faults";

impl Runner {
    pub(super) fn path(&self, seed: u64, ending: &str) -> PathBuf {
        self.options.report_dir.join(reports::failure_name(SCENARIO, seed) + ending)
    }

    pub(super) fn script(&self, trial: &Trial) -> String {
        self.script_of(trial.steps.iter().map(|(step, outcome)| match outcome {
            Ok(()) => step.text.clone(),
            Err(reason) => format!("{}  # no effect: {reason}", step.text),
        }))
    }

    fn script_of(&self, steps: impl Iterator<Item = String>) -> String {
        let mut lines = vec![
            format!("members {}", self.setup.members),
            format!("duration {}", Span(self.limits.get().faults)),
        ];
        lines.extend(self.setup.script.promises.iter().map(|promise| match promise {
            Promise::Always(condition) => format!("always {condition}"),
            Promise::Eventually(condition) => format!("eventually {condition}"),
        }));
        lines.extend(steps);
        lines.join("\n") + "\n"
    }

    /// Saves the steps as a script, and points the replay command of `run` to that script.
    pub(super) fn attach_steps(&self, run: &mut Run, failed: &Trial, steps: &[Step]) -> Result {
        const ENDING: &str = "-shrunk.txt";
        let path = self.path(run.seed, ENDING);
        fs::write(&path, self.script_of(steps.iter().map(|step| step.text.clone())))?;
        let compares =
            !self.options.compare && Habits::CHECKS.contains(&&*failed.findings[0].checker);
        let flags: &[&str] = if compares { &["--compare"] } else { &[] };
        run.replay = self.replay_command(flags, run.seed, Some(&path));
        let rows = steps.iter().map(|step| vec![step.text.clone()]).collect();
        let size = |count| match count {
            1 => "1 step".to_owned(),
            count => format!("{count} steps"),
        };
        run.story.get_or_insert_default().shrunk = Some(Shrunk {
            script: reports::failure_name(SCENARIO, run.seed) + ENDING,
            seed: run.seed,
            before: size(failed.steps.len()),
            after: size(steps.len()),
            faults: Table { columns: vec!["step".to_owned()], rows },
        });
        Ok(())
    }

    pub(super) fn write_pages(
        &self,
        mut runs: Vec<Run>,
        verdict: Verdict,
        took: Duration,
    ) -> Result<PathBuf> {
        runs.sort_by_key(|run| run.seed);
        let campaign = Campaign {
            title: "detcd-faults".to_owned(),
            command: command_line(),
            verdict,
            wall_us: micros(took),
            jobs: self.jobs(),
            scenarios: vec![Scenario {
                name: SCENARIO.to_owned(),
                about: shell_line(&self.options.command),
                runs,
            }],
            ..Campaign::default()
        };
        Ok(reports::write(&self.options.report_dir, &campaign)?.index)
    }

    /// The command line of this process, changed to run one seed once. Its report goes into a folder of its own.
    pub(super) fn replay_command(
        &self,
        flags: &[&str],
        seed: u64,
        script: Option<&Path>,
    ) -> String {
        let mut replaced = vec!["--seeds", "--shrink", "--replays", "--jobs", "-j", "--report-dir"];
        let mut added =
            vec![format!("--seeds={seed}"), "--shrink=0s".to_owned(), "--replays=0".to_owned()];
        added.push(format!("--report-dir={}", self.options.report_dir.join("replay").display()));
        added.extend(flags.iter().map(|&flag| flag.to_owned()));
        if let Some(script) = script {
            replaced.extend(["--script", "--faults"]);
            added.push(format!("--script={}", script.display()));
        }
        let (mut given, mut words) = (arguments(), Vec::new());
        while let Some(word) = given.next().filter(|word| word != "--") {
            if replaced.contains(&word.as_str()) {
                given.next();
            } else if word.split_once('=').is_none_or(|(flag, _)| !replaced.contains(&flag)) {
                words.push(word);
            }
        }
        words.extend(added.into_iter().chain(["--".to_owned()]).chain(given));
        shell_line(&words)
    }
}

pub(super) fn command_line() -> String {
    shell_line(&arguments().collect::<Vec<_>>())
}

fn arguments() -> impl Iterator<Item = String> {
    env::args_os().map(|word| word.to_string_lossy().into_owned())
}

fn shell_line(words: &[String]) -> String {
    words.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ")
}
