//! `cargo mutation`: measures the swarm with bugs that nobody chose.
//!
//! A mutant is one mechanical change of the member, such as a deleted statement. One build contains all mutants of a
//! sample, each behind a switch. A survey without any mutant records the seeds in which each mutant would change a
//! result. The search for a mutant then runs a varied choice of those seeds.

mod build;
mod choice;
mod error;
mod mutant;
mod report;
mod sample;
mod search;
mod sites;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;

use crate::error::Error;
use crate::mutant::Half;
use crate::report::Results;
use crate::search::Simulator;

/// Changes the member's code at random places, and counts how many of these mutants the swarm finds.
#[derive(Debug, Parser)]
#[command(name = "cargo mutation", bin_name = "cargo mutation")]
struct Arguments {
    /// The number of mutants to draw. Those that do not compile are left out.
    #[arg(long, default_value_t = 330, value_parser = clap::value_parser!(u16).range(1..))]
    count: u16,
    /// The seed that selects the mutants.
    #[arg(long, default_value_t = 0)]
    sample: u64,
    /// The number of swarm seeds in the survey.
    #[arg(long, default_value_t = 1_500, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    seeds: u32,
    /// The length of the search for one mutant, in seconds of the survey.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    budget: u64,
    /// Draw only from this half, so that the sample shows no mutant of the other one.
    #[arg(long)]
    draw_from: Option<Half>,
    /// Leave out the mutants of these samples. They are drawn in order, with this count and half, and each without
    /// those before it.
    #[arg(long, value_name = "SAMPLES", value_delimiter = ',')]
    without: Vec<u64>,
    /// Search only for the mutants of this half.
    #[arg(long, conflicts_with = "ids")]
    half: Option<Half>,
    /// Keep the earlier results, and search only for the mutants that were not found.
    #[arg(long)]
    resume: bool,
    /// Skip the mutants that scenarios/mutation/harmless.txt lists.
    #[arg(long)]
    skip_harmless: bool,
    /// Fail if the swarm finds fewer than this percentage of the harmful mutants in a half.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=100))]
    least: u8,
    /// Only write the report of the earlier results.
    #[arg(long)]
    report: bool,
    /// The folder for the mutated source, its build and the report.
    #[arg(long, default_value = "target/mutation")]
    folder: PathBuf,
    /// Search only for the mutants with these ids. If the sample lacks one of them, the build and the report
    /// contain only these mutants.
    ids: Vec<String>,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<(), Error> {
    let tree = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let folder = std::path::absolute(&arguments.folder).map_err(Error::at(&arguments.folder))?;
    let files = sample::read_files(&tree)?;
    let all = sample::list(&files, arguments.draw_from)?;
    let drawn = sample::draw(&all, arguments.sample, arguments.count.into(), &arguments.without);
    let drawn = sample::with_ids(&all, drawn, &arguments.ids)?;
    eprintln!("drew {} of {} mutants", drawn.len(), all.len());
    let mut results = Results::open(&tree, &folder)?;
    if !arguments.report {
        let (program, mut mutants) = build::build(&files, &folder, drawn.clone())?;
        let is_built = |id: &&String| mutants.iter().any(|mutant| mutant.name() == **id);
        if let Some(id) = arguments.ids.iter().find(|id| !is_built(id)) {
            return Err(Error::BrokenMutant(id.clone()));
        }
        if !arguments.resume && arguments.ids.is_empty() && arguments.half.is_none() {
            results.clear();
        }
        mutants.retain(|mutant| {
            arguments.half.is_none_or(|half| half == mutant.half())
                && (arguments.ids.is_empty() || arguments.ids.contains(&mutant.name()))
                && !(arguments.resume && results.is_found(mutant))
                && !(arguments.skip_harmless && results.is_harmless(mutant))
        });
        let simulator = Simulator::survey(program, &folder, arguments.seeds)?;
        let budget = Duration::from_secs(arguments.budget);
        simulator.search(&mutants, budget, |mutant, fate| {
            eprintln!("{} {}: {}: {fate}", mutant.name(), mutant.place(), mutant.change);
            results.add(mutant, fate)
        })?;
    }
    let (summary, path) = results.write_report(&drawn)?;
    writeln!(io::stdout(), "{summary}\nreport in {}", path.display()).map_err(Error::at(&path))?;
    let least = arguments.least.into();
    let found = results.lowest_percent(&drawn).unwrap_or(0);
    if found < least { Err(Error::TooFew { found, least }) } else { Ok(()) }
}
