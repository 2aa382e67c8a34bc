//! The command that searches for the known bugs.

use std::io::{self, Write};
use std::path::Path;
use std::process::Command;

use reports::{Verdict, seconds};

use super::patch::{Misfit, Mutant, TEST};
use super::scoreboard::{Row, Scoreboard, median};
use super::search::{Effort, Fate, Kill, Trial};
use crate::error::Result;
use crate::simulator::{Passed, SWARM};
use crate::tree;
use crate::workshop::{Options, Workshop};

/// Returns the reason if there is no scenario of a name.
type Unknown = fn(&str) -> Option<String>;

// The arguments of `cargo sim -- mutants` and `cargo mutation patches`.
#[derive(Debug, clap::Args)]
pub struct PatchesCommand {
    /// Mutants to test [default: all].
    names: Vec<String>,
    /// The maximum number of seeds per campaign.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    seeds: u64,
    /// The CPU seconds after which a campaign starts no further run [default: no limit].
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    cpu: Option<u64>,
    /// The number of campaigns per mutant, each with its own seed range.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=100))]
    campaigns: u64,
    /// The first seed, or a string to hash into one, such as a commit ID [default: 0].
    #[arg(long, value_name = "REV")]
    base_seed: Option<String>,
    /// Skip mutants with a result in the report folder for the same seeds and campaigns.
    #[arg(long, conflicts_with = "check")]
    resume: bool,
    /// Search with the swarm, even if a patch names a script or tests.
    #[arg(long, conflicts_with_all = ["check", "rotate"])]
    swarm: bool,
    /// Search with the tests of this package, whatever a patch names.
    #[arg(long, value_name = "PACKAGE [FILTER]", conflicts_with_all = ["check", "rotate", "swarm"])]
    test: Option<String>,
    /// Only check that each patch applies and passes `cargo check`.
    #[arg(long)]
    check: bool,
    /// Check that all patches apply and compile, then test N of them, picked by `--base-seed` or the commit hash.
    #[arg(long, value_name = "N", conflicts_with_all = ["check", "names"])]
    rotate: Option<usize>,
    #[command(flatten)]
    options: Options,
}

impl PatchesCommand {
    pub fn run(&self, reports: &Path, unknown: Unknown) -> Result<Verdict> {
        let workshop = Workshop::with(&self.options, "dev")?;
        let mut chosen = workshop.mutants(&self.names)?;
        if self.check || self.rotate.is_some() {
            let checked = check(&workshop, &chosen, unknown)?;
            if self.check || checked != Verdict::Pass {
                return Ok(checked);
            }
        }
        let head = ["rev-parse", "--short=12", "HEAD"];
        let commit = tree::stdout(Command::new("git").args(head))?.ok();
        if let Some(count) = self.rotate {
            let turn = base_seed(self.base_seed.as_ref().or(commit.as_ref()).map_or("", |it| it));
            // Neighbours in the list are similar bugs.
            let stride = (chosen.len() / count.max(1)).max(1);
            let turns = chosen.iter().cycle().skip(turn as usize % chosen.len()).step_by(stride);
            chosen = turns.take(count.min(chosen.len())).cloned().collect();
        }
        let test = self.test.as_ref().map(|words| format!("{TEST} {words}"));
        if let Some(scenario) = test.or(self.swarm.then(|| SWARM.to_owned())) {
            chosen.iter_mut().for_each(|mutant| mutant.scenario.clone_from(&scenario));
        }
        let open = if self.resume { Scoreboard::resume } else { Scoreboard::open };
        self.search(&workshop, chosen, open(reports)?, commit)
    }

    fn search(
        &self,
        workshop: &Workshop,
        mut chosen: Vec<Mutant>,
        mut board: Scoreboard,
        commit: Option<String>,
    ) -> Result<Verdict> {
        let first = self.base_seed.as_deref().map_or(0, base_seed);
        let trial = Trial { first, seeds: self.seeds, campaigns: self.campaigns };
        let (all, passed, mut rows) = (chosen.len(), Passed::default(), Vec::new());
        chosen.retain(|mutant| {
            let known = board.known(mutant, &trial);
            known.inspect(|_| eprintln!("{}: is on the scoreboard already", mutant.name));
            rows.extend(known.cloned());
            known.is_none()
        });
        if !chosen.is_empty() {
            workshop.build()?;
        }
        let search = |mutant: &Mutant| {
            eprintln!("{}: {} times up to {} seeds", mutant.name, trial.campaigns, trial.seeds);
            let mut effort = Effort { cpu_max: self.cpu, ..Effort::default() };
            Ok((workshop.fate(mutant, &trial, &passed, &mut effort)?, effort))
        };
        workshop.in_parallel(&chosen, search, |mutant, (fate, effort)| {
            let mut row = Row::new(mutant, &trial, commit.clone(), &fate);
            row.is_tried &= self.cpu.is_none() || row.trouble.is_none();
            let (name, scenario) = (&mutant.name, &mutant.scenario);
            say(&format!("{name:<44} {scenario:<22} {}", ending(mutant, fate, &effort)));
            rows.push(row.clone());
            board.add(row, &trial)
        })?;
        rows.retain(|row| row.trouble.is_none());
        let middle = median(rows.iter().filter_map(Row::median).collect());
        let middle = middle.map_or(String::new(), |middle| format!(", median {middle} seeds"));
        let table = board.table_path();
        say(&format!("mutants: {} of {all} killed{middle}; {}", rows.len(), table.display()));
        Ok(verdict(all, rows.len()))
    }
}

fn check(workshop: &Workshop, all: &[Mutant], unknown: Unknown) -> Result<Verdict> {
    let (misfits, none, mut good) = (workshop.compile("check")?, Effort::default(), 0);
    for mutant in all {
        let scenario = unknown(&mutant.scenario).filter(|_| !mutant.scenario.starts_with(TEST));
        match misfits.get(&mutant.id()).cloned().or(scenario.map(Misfit::DoesNotApply)) {
            Some(it) => say(&format!("{:<44} {}", mutant.name, ending(mutant, it.into(), &none))),
            None => good += 1,
        }
    }
    say(&format!("mutants: {good} of {} apply and build", all.len()));
    Ok(verdict(all.len(), good))
}

/// The result of a mutant in one line.
fn ending(mutant: &Mutant, fate: Fate, Effort { cpu, seeds, reaching, .. }: &Effort) -> String {
    let cpu = format!("{:>8.1} CPU s", cpu.as_secs_f64());
    let is_test = mutant.scenario.starts_with(TEST);
    match fate {
        Fate::Killed(kills) if is_test => format!("killed by {} {cpu}", kills[0].checker),
        Fate::Killed(kills) => format!("{} {cpu}  seed {}", told(&kills), kills[0].seed),
        Fate::Survived(_) if is_test => format!("SURVIVED {cpu}"),
        Fate::Survived(kills) if kills.is_empty() => {
            format!("SURVIVED  {seeds} seeds, {reaching} reach it {cpu}")
        }
        Fate::Survived(kills) => {
            format!("SURVIVED  {seeds} seeds of another campaign, and {} {cpu}", told(&kills))
        }
        Fate::TreeFails(seed) => {
            format!("TREE FAILS  seed {seed} of {}, without the mutant", mutant.scenario)
        }
        Fate::DoesNotApply(why) => format!("DOES NOT APPLY  {why}"),
        Fate::DoesNotBuild(why) => format!("DOES NOT BUILD  {why}"),
    }
}

/// The seeds that the campaigns needed, the first checker, and the total times.
fn told(kills: &[Kill]) -> String {
    let seeds: Vec<u64> = kills.iter().map(|kill| kill.seeds).collect();
    let each: Vec<String> = seeds.iter().map(u64::to_string).collect();
    let sum = |of: fn(&Kill) -> u64| seconds(kills.iter().map(of).sum());
    let (simulated, wall) = (sum(|kill| kill.simulated_us), sum(|kill| kill.wall_us));
    let (middle, each, checker) = (median(seeds).unwrap_or(0), each.join(" "), &kills[0].checker);
    format!("killed {middle:>5} seeds ({each}) {checker:<36} {simulated:>8} sim s {wall:>8} s")
}

fn verdict(all: usize, good: usize) -> Verdict {
    match all {
        0 => Verdict::Inconclusive,
        _ if good == all => Verdict::Pass,
        _ => Verdict::Violation,
    }
}

/// A closed pipe is not an error.
fn say(line: &str) {
    drop(writeln!(io::stdout(), "{line}"));
}

/// A number, or the 40 bits of FNV-1a that the other commands of `cargo sim` take as the first seed.
pub(super) fn base_seed(name: &str) -> u64 {
    let step = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = name.bytes().fold(0xcbf2_9ce4_8422_2325, step);
    name.parse().unwrap_or((hash ^ (hash >> 32)) & 0xff_ffff_ffff)
}
