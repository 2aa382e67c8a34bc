//! Merges the results of several processes (shards), each of which ran a part of the seeds.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::record::{Campaign, MinimumCount, Run, Scenario, Verdict};
use crate::results::{Origin, Results};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MergeError {
    #[error("no results file was given")]
    Nothing,
    /// The files belong to different campaigns.
    #[error("{path} has another {what} than {first}: {theirs} instead of {ours}")]
    Mixed {
        path: PathBuf,
        /// The first file, with which all other files are compared.
        first: PathBuf,
        what: &'static str,
        ours: String,
        theirs: String,
    },
    /// Two runs of one seed produced different events.
    #[error(
        "{scenario} seed {seed} has the event hash {one} in one file and {other} in {path}: it is not deterministic"
    )]
    Differs { scenario: String, seed: u64, one: String, other: String, path: PathBuf },
}

/// Merges the results files of several shards. A seed that appears in several files counts once.
///
/// The result has a single [`MinimumCount`], which requires that all shards have finished. The caller must add the other
/// conditions for a pass, and set the verdict.
pub fn merge(files: &[(PathBuf, Results)]) -> Result<Campaign, MergeError> {
    let (first, ours) = files.first().ok_or(MergeError::Nothing)?;
    let mut scenarios = Vec::new();
    let mut ended = vec![false; ours.origin.shard.of as usize];
    for (path, results) in files {
        same_campaign((first, ours), (path, results))?;
        for (name, about) in &results.origin.scenarios {
            runs_of(&mut scenarios, name).0.about.clone_from(about);
        }
        for (name, run) in &results.runs {
            let (_, runs) = runs_of(&mut scenarios, name);
            let before = runs.insert(run.seed, run);
            // If a seed appears twice, keep the record that includes a determinism check (`repeats`). Never replace a
            // record whose determinism check failed.
            let tells_more = |before: &&Run| run.repeats.is_none() || before.repeats == Some(false);
            if let Some(before) = before.filter(tells_more) {
                runs.insert(run.seed, before);
            }
            if let Some(before) = before.filter(|before| before.digest != run.digest) {
                return Err(MergeError::Differs {
                    scenario: name.clone(),
                    seed: run.seed,
                    one: before.digest.clone(),
                    other: run.digest.clone(),
                    path: path.clone(),
                });
            }
        }
        ended[results.origin.shard.index as usize] |= results.wall_us.is_some();
    }
    let minimum = MinimumCount {
        name: "shards that ended".to_owned(),
        reached: ended.iter().filter(|ended| **ended).count() as u64,
        needed: ended.len() as u64,
    };
    let put = |(scenario, runs): Gathered<'_>| Scenario {
        runs: runs.into_values().map(trimmed).collect(),
        ..scenario
    };
    Ok(Campaign {
        coverage: Vec::new(),
        title: ours.origin.title.clone(),
        command: whole(&ours.origin.command),
        commit: ours.origin.commit.clone().filter(|commit| {
            files.iter().all(|(_, results)| results.origin.commit.as_ref() == Some(commit))
        }),
        program: ours.origin.program.clone(),
        verdict: Verdict::Inconclusive,
        // The shards ran in parallel, so the slowest one determines the wall time.
        wall_us: files.iter().filter_map(|(_, results)| results.wall_us).max().unwrap_or(0),
        jobs: files.iter().map(|(_, results)| results.origin.jobs).sum(),
        floors: vec![minimum],
        scenarios: scenarios.into_iter().map(put).collect(),
    })
}

/// Removes `--shard` and `--report-dir` from a shard's command, so that it runs the whole campaign.
fn whole(command: &str) -> String {
    let mut words = Vec::new();
    let mut all = command.split(' ');
    while let Some(word) = all.next() {
        match word.split_once('=') {
            Some(("--shard" | "--report-dir", _)) => {}
            // The form `--option value`: drop the value too.
            None if matches!(word, "--shard" | "--report-dir") => drop(all.next()),
            _ => words.push(word),
        }
    }
    words.join(" ")
}

/// Copies a run and trims its timeline, log and script. Results files from older versions may exceed the size limits.
fn trimmed(run: &Run) -> Run {
    let mut run = run.clone();
    if let Some(diagnostics) = &mut run.story {
        diagnostics.trim();
    }
    run
}

/// A scenario and its runs by seed.
type Gathered<'a> = (Scenario, BTreeMap<u64, &'a Run>);

fn runs_of<'a, 'b>(scenarios: &'b mut Vec<Gathered<'a>>, name: &str) -> &'b mut Gathered<'a> {
    let at = scenarios.iter().position(|(scenario, _)| scenario.name == name);
    let at = at.unwrap_or_else(|| {
        let name = name.to_owned();
        let scenario = Scenario { name, about: String::new(), runs: Vec::new() };
        scenarios.push((scenario, BTreeMap::new()));
        scenarios.len() - 1
    });
    &mut scenarios[at]
}

fn same_campaign(
    (first, ours): (&PathBuf, &Results),
    (path, theirs): (&PathBuf, &Results),
) -> Result<(), MergeError> {
    let (one, other) = (&ours.origin, &theirs.origin);
    let known = |word: &Option<String>| word.clone().unwrap_or_else(|| "none".to_owned());
    // If the binaries have the same fingerprint, ignore the commits. A commit only describes the working directory, and
    // the binary may have been built in another checkout.
    let is_same_program = one.program.is_some() && one.program == other.program;
    let commit_of = |origin: &Origin| origin.commit.clone().filter(|_| !is_same_program);
    for (what, ours, theirs) in [
        ("title", one.title.clone(), other.title.clone()),
        ("commit", known(&commit_of(one)), known(&commit_of(other))),
        ("program", known(&one.program), known(&other.program)),
        ("number of shards", one.shard.of.to_string(), other.shard.of.to_string()),
    ] {
        if ours != theirs {
            let (path, first) = (path.clone(), first.clone());
            return Err(MergeError::Mixed { path, first, what, ours, theirs });
        }
    }
    Ok(())
}
