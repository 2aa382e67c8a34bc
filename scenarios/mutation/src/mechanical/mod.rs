//! Measures the swarm with bugs that nobody chose. A mutant is one mechanical change, such as a deleted statement.

mod choice;
mod mutant;
mod report;
mod sample;
mod search;
mod sites;

use std::error::Error;
use std::io::{self, Write};
use std::time::Duration;

use self::mutant::Half;
pub(crate) use self::mutant::Mutant;
use self::report::Results;
use self::search::Survey;
use crate::error::Result;
use crate::tree::Files;
use crate::workshop::{Options, Workshop};

const COUNT: u16 = 330;

// The arguments of `cargo mutation`.
#[derive(Debug, clap::Args)]
pub struct MechanicalCommand {
    /// The number of mutants to draw. Those that do not compile are left out.
    #[arg(long, default_value_t = COUNT, value_parser = clap::value_parser!(u16).range(1..))]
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
    #[command(flatten)]
    options: Options,
    /// Search only for the mutants with these ids. If the sample lacks one of them, the build and the report
    /// contain only these mutants.
    ids: Vec<String>,
}

/// The mutants that the default arguments draw.
pub(crate) fn sample(files: &Files) -> Result<Vec<Mutant>> {
    Ok(sample::draw(&sample::list(files, None)?, 0, COUNT.into(), &[]))
}

impl MechanicalCommand {
    pub fn run(&self) -> Result<(), Box<dyn Error>> {
        let mut workshop = Workshop::with(&self.options, "mutation")?;
        let all = sample::list(&workshop.files, self.draw_from)?;
        let drawn = sample::draw(&all, self.sample, self.count.into(), &self.without);
        let drawn = sample::with_ids(&all, drawn, &self.ids)?;
        eprintln!("drew {} of {} mutants", drawn.len(), all.len());
        workshop.sample = Some(drawn.clone());
        let mut results = Results::open(&workshop.tree, &workshop.folder)?;
        if !self.report {
            self.search(&workshop, &mut results)?;
        }
        let (summary, path) = results.write_report(&drawn)?;
        drop(writeln!(io::stdout(), "{summary}\nreport in {}", path.display()));
        let (found, least) = (results.lowest_percent(&drawn).unwrap_or(0), self.least.into());
        if found < least {
            return Err(format!(
                "the swarm found {found}% of the harmful mutants; --least asks for {least}%"
            )
            .into());
        }
        Ok(())
    }

    fn search(&self, workshop: &Workshop, results: &mut Results) -> Result<(), Box<dyn Error>> {
        let (misfits, mut mutants) =
            (workshop.build()?, workshop.sample.clone().unwrap_or_default());
        mutants.retain(|mutant| !misfits.contains_key(&mutant.id));
        if let Some(id) = self.ids.iter().find(|id| !mutants.iter().any(|it| it.name() == **id)) {
            return Err(format!("the mutant `{id}` does not compile").into());
        }
        if !self.resume && self.ids.is_empty() && self.half.is_none() {
            results.clear();
        }
        mutants.retain(|mutant| {
            self.half.is_none_or(|half| half == mutant.half())
                && (self.ids.is_empty() || self.ids.contains(&mutant.name()))
                && !(self.resume && results.is_found(mutant))
                && !(self.skip_harmless && results.is_harmless(mutant))
        });
        let survey = Survey::run(workshop, self.seeds.into())?;
        let search =
            |mutant: &Mutant| survey.fate(workshop, mutant.id, Duration::from_secs(self.budget));
        workshop.in_parallel(&mutants, search, |mutant, fate| {
            eprintln!("{} {}: {}: {fate}", mutant.name(), mutant.place(), mutant.change);
            results.add(mutant, fate)
        })?;
        Ok(())
    }
}
