//! Defines the command line of `cargo sim`. The doc comments are its help texts.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use reports::Shard;

use super::values::{RunName, moment, seed_range, time_limit};

/// Simulates detcd clusters under faults and checks the results.
///
/// Without a command, it runs for a minute: scripted scenarios, then random ones. Exit codes: 0 pass, 1
/// violation, 2 inconclusive (too little happened), 3 a failure of the harness, 4 invalid input.
#[derive(Debug, Parser)]
#[command(name = "cargo sim --", bin_name = "cargo sim --", version)]
pub(super) struct Arguments {
    #[command(subcommand)]
    pub(super) command: Option<Command>,
    #[command(flatten)]
    pub(super) common: Common,
}

/// Options of every command.
#[derive(Debug, Args)]
pub(super) struct Common {
    /// Parallel runs [default: the number of processors].
    #[arg(long, global = true, value_parser = clap::value_parser!(u16).range(1..))]
    pub(super) jobs: Option<u16>,
    /// The folder for reports; `run` uses its subfolder `runs`.
    #[arg(long, global = true, default_value = "target/sim-reports")]
    pub(super) report_dir: PathBuf,
    /// Run only shard I of N, counted from 0; `merge` combines the results.
    #[arg(long, global = true, value_name = "I/N", default_value_t = Shard::WHOLE)]
    pub(super) shard: Shard,
    /// Do not repeat every twentieth run to check determinism.
    #[arg(long, global = true)]
    pub(super) no_rerun: bool,
}

#[derive(Debug, Args)]
pub(super) struct OneRun {
    /// A scripted scenario, `swarm`, or the path of a script; optionally with a seed, such as swarm:7.
    name: String,
    /// The seed, which overrides a seed in NAME [default: 0].
    #[arg(long, value_parser = clap::value_parser!(u64).range(..u64::MAX))]
    seed: Option<u64>,
}

impl From<OneRun> for RunName {
    fn from(OneRun { name, seed }: OneRun) -> Self {
        // If `name` does not parse as NAME:SEED, all of it names the scenario. It may be a path that contains a colon.
        let named = name.parse().unwrap_or(Self { scenario: name, seed: 0 });
        Self { seed: seed.unwrap_or(named.seed), ..named }
    }
}

#[derive(Debug, Args)]
pub(super) struct Search {
    #[command(flatten)]
    pub(super) run: OneRun,
    /// Time limit for the search.
    #[arg(long, default_value = "50s", value_parser = time_limit)]
    pub(super) budget: Duration,
}

#[derive(Debug, Args)]
pub(super) struct Check {
    /// Time limit. Scripts that do not fit are skipped and listed.
    #[arg(long, default_value = "120s", value_parser = time_limit)]
    pub(super) budget: Duration,
    /// Run every built-in script, even after the time limit.
    #[arg(long)]
    pub(super) all_scripts: bool,
    /// The minimum number of random scenarios, even after the time limit.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    pub(super) least: u64,
    /// The first seed, or a string to hash into one, such as a commit ID [default: the current commit].
    #[arg(long, value_name = "REV")]
    pub(super) base_seed: Option<String>,
    /// Your own scripts, or runs such as swarm:7. They run first and are never skipped.
    pub(super) scripts: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Lists all scenarios.
    List,
    /// Measures the costs of fixed tasks, and prints the new content of benches/budgets/budgets.txt.
    Budgets,
    /// Prints a scenario as a script.
    Show(OneRun),
    /// Runs one seed of one scenario.
    Run {
        #[command(flatten)]
        run: OneRun,
        /// Log with simulated timestamps: -v info from members, -vv debug from members and info from libraries, -vvv
        /// debug from everything.
        #[arg(short, long, action = clap::ArgAction::Count)]
        verbose: u8,
    },
    /// Reduces a failing run to a small script with the same finding.
    Shrink(Search),
    /// Finds the moment at which a failure became inevitable, and shows the events then.
    Cause(Search),
    /// Runs scripted scenarios.
    Scripted {
        /// Seed range FIRST..END; END is excluded.
        #[arg(long, value_parser = seed_range)]
        seeds: Option<Range<u64>>,
        /// Stop at the first violation.
        #[arg(long)]
        stop_at_first: bool,
        /// Scenarios to run; NAME:SEED runs only that seed [default: all].
        names: Vec<String>,
    },
    /// Runs random scenarios.
    Swarm {
        /// Seed range FIRST..END; END is excluded.
        #[arg(long, default_value = "0..50", value_parser = seed_range)]
        seeds: Range<u64>,
        /// Stop at the first violation.
        #[arg(long)]
        stop_at_first: bool,
    },
    /// Runs scripted scenarios once, then random ones, within a time limit. Meant for CI.
    Check(Check),
    /// Runs random scenarios until the time limit or a signal, and prints failures immediately.
    Soak {
        /// The time limit, such as 8h [default: none].
        #[arg(long = "for", value_name = "TIME", value_parser = time_limit)]
        time: Option<Duration>,
        /// The first seed, or a string to hash into one, such as a commit ID [default: the current commit].
        #[arg(long, value_name = "REV")]
        base_seed: Option<String>,
    },
    /// Runs the swarm until the first failure or the time limit.
    Explore {
        /// The time limit. The current round of runs still ends.
        #[arg(long = "for", value_name = "TIME", default_value = "10m", value_parser = time_limit)]
        time: Duration,
        /// The first seed, or a string to hash into one, such as a commit ID [default: the current commit].
        #[arg(long, value_name = "REV")]
        base_seed: Option<String>,
    },
    /// Merges the results of several shards, or of a stopped process, into one report.
    Merge {
        /// The `results*.jsonl` files in the report folders.
        #[arg(required = true)]
        files: Vec<PathBuf>,
    },
    /// Checks a saved history, such as the `.jsonl` file of a failed run in the report folder.
    ///
    /// Findings that do not come from the history, such as a missed liveness deadline, are shown only by `run`.
    Judge {
        /// The history as lines of JSON.
        file: PathBuf,
        /// The run that produced the history, such as swarm:7; sets the clock tolerances [default: from the file name].
        #[arg(long, value_name = "NAME:SEED")]
        of: Option<RunName>,
        /// The history is incomplete: report only violations that later events cannot resolve.
        #[arg(long)]
        beginning: bool,
    },
    /// Runs each seed several times and compares the events.
    Determinism {
        /// How often to run each seed.
        #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u32).range(2..=10_000))]
        times: u32,
        /// Seed range FIRST..END; END is excluded.
        #[arg(long, default_value = "0..10", value_parser = seed_range)]
        seeds: Range<u64>,
        /// The scenarios; NAME:SEED runs only that seed [default: swarm].
        names: Vec<String>,
    },
    /// Shows the first event that differs between two runs.
    Diff {
        /// The first run as NAME:SEED, such as swarm:7. NAME is a scripted scenario, `swarm`, or the path of a script.
        left: RunName,
        /// The second run.
        right: RunName,
    },
    /// Runs up to a moment and shows the role, log, state and durable data of each member.
    Inspect {
        /// The run as NAME:SEED, such as swarm:7. NAME is a scripted scenario, `swarm`, or the path of a script. A bare
        /// number is a `swarm` seed.
        run: RunName,
        /// The simulated time since the start of the script.
        #[arg(long, value_name = "TIME", value_parser = moment)]
        at: Duration,
        /// Only this member.
        #[arg(long, visible_alias = "node")]
        member: Option<usize>,
    },
    /// Prints the hash of all events of a run.
    Hash(OneRun),
    /// Plants known bugs (mutants) one at a time and counts the seeds needed to find each.
    ///
    /// Results go to `mutants.md` in the report folder, which is updated after each mutant.
    Mutants(mutation::PatchesCommand),
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_arguments_are_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn inspect_accepts_the_node_alias_and_a_bare_seed() {
        for words in ["inspect swarm:7 --at 2s --member 3", "inspect 7 --at 2s --node 3"] {
            let words = std::iter::once("").chain(words.split(' '));
            let Some(Command::Inspect { run, member, .. }) =
                Arguments::try_parse_from(words).unwrap().command
            else {
                panic!("it is another command");
            };
            assert_eq!((run.scenario.as_str(), run.seed, member), ("swarm", 7, Some(3)));
        }
    }

    #[test]
    fn the_kubernetes_job_has_valid_arguments_and_a_matching_volume() {
        let job = include_str!("../../fleet/job.yaml");
        let line = job.lines().find_map(|line| line.trim().strip_prefix("args: ")).unwrap();
        let count = job.lines().find_map(|line| line.trim().strip_prefix("completions: ")).unwrap();
        let last = count.parse::<u32>().unwrap() - 1;
        let words: Vec<String> = serde_json::from_str(line).unwrap();
        let words =
            words.iter().map(|word| word.replace("$(JOB_COMPLETION_INDEX)", &last.to_string()));
        let said = Arguments::try_parse_from(std::iter::once(String::new()).chain(words)).unwrap();
        assert_eq!(said.common.shard.to_string(), format!("{last}/{count}"));
        assert!(matches!(said.command, Some(Command::Swarm { .. })));

        let value = |text: &'static str, key: &str| {
            text.lines().find_map(|line| line.trim().strip_prefix(key)).map(str::trim)
        };
        let volume = include_str!("../../fleet/results.yaml");
        assert_eq!(value(job, "claimName:"), value(volume, "name:"));
        assert_eq!(value(volume, "accessModes:"), Some("[\"ReadWriteMany\"]"));
    }
}
