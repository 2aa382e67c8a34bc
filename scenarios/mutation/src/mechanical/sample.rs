//! Draws mutants from the core of the member.

use std::collections::BTreeSet;
use std::path::Path;

use sim_random::{Key, Stream, Streams};

use super::mutant::{Half, Mutant};
use super::sites;
use crate::error::MutantError as Error;
use crate::tree::Files;

/// The packages in `store/` that are mutated.
const PACKAGES: [&str; 10] = [
    "auth",
    "lease",
    "machine",
    "membership",
    "raft",
    "replica",
    "state",
    "storage",
    "wal",
    "watch",
];

/// Files with these words in their paths hold only tests, metrics or log messages.
const SKIPPED: [&str; 3] = ["tests", "meter", "outage_log"];

fn is_mutated(file: &str) -> bool {
    let folders: Vec<_> = file.split('/').collect();
    matches!(folders[..], ["store", _, package, "src", ..] if PACKAGES.contains(&package))
        && file.ends_with(".rs")
        && !SKIPPED.iter().any(|word| file.contains(word))
}

/// Lists every mutant of the member, or those of one half.
pub(crate) fn list(files: &Files, only: Option<Half>) -> Result<Vec<Mutant>, Error> {
    let mut all = Vec::new();
    for (file, content) in files.iter().filter(|(file, _)| is_mutated(file)) {
        let listed = sites::list(file, &String::from_utf8_lossy(content));
        all.extend(listed.map_err(|error| Error::malformed(Path::new(file), error))?);
    }
    all.retain(|mutant| only.is_none_or(|half| half == mutant.half()));
    Ok(all)
}

/// Draws `count` mutants that do not overlap, and that the samples `without` do not draw.
pub(crate) fn draw(all: &[Mutant], sample: u64, count: usize, without: &[u64]) -> Vec<Mutant> {
    let mut seen = BTreeSet::new();
    for earlier in without {
        let drawn = draw_unseen(all, *earlier, count, &seen);
        seen.extend(drawn.iter().map(|mutant| mutant.id));
    }
    draw_unseen(all, sample, count, &seen)
}

/// Returns `sample` if it contains all `ids`, so that its build can be reused. Otherwise returns the mutants of `ids`.
pub(crate) fn with_ids(
    all: &[Mutant],
    sample: Vec<Mutant>,
    ids: &[String],
) -> Result<Vec<Mutant>, String> {
    let find = |among: &[Mutant], id: &str| among.iter().find(|it| it.name() == id).cloned();
    if ids.iter().all(|id| find(&sample, id).is_some()) {
        return Ok(sample);
    }
    let mut named = Vec::<Mutant>::new();
    for id in ids.iter().collect::<BTreeSet<_>>() {
        let mutant = find(all, id).ok_or_else(|| {
            format!(
                "there is no mutant `{id}`, or `--draw-from` excludes it; the report lists the ids"
            )
        })?;
        if let Some(other) = named.iter().find(|other| other.overlaps(&mutant)) {
            let both = format!("`{}` and `{}`", other.name(), mutant.name());
            return Err(format!(
                "the mutants {both} change the same code; search for them one by one"
            ));
        }
        named.push(mutant);
    }
    Ok(named)
}

/// Each mutant has its own random rank, so an edit of the source changes few mutants of a sample.
fn draw_unseen(all: &[Mutant], sample: u64, count: usize, seen: &BTreeSet<u32>) -> Vec<Mutant> {
    let mut ranked: Vec<&Mutant> = all.iter().filter(|mutant| !seen.contains(&mutant.id)).collect();
    let key = |mutant: &Mutant| Key::of("rank").number(mutant.id.into());
    ranked.sort_by_key(|mutant| Streams::new(sample).draw(Stream::Fault, key(mutant)).bits());
    let mut drawn = Vec::<Mutant>::new();
    for mutant in ranked {
        if drawn.len() < count && !drawn.iter().any(|earlier| earlier.overlaps(mutant)) {
            drawn.push(mutant.clone());
        }
    }
    drawn
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_outside_the_sample_replace_it() {
        let all =
            sites::list("log.rs", "fn run() { one(); two(); if a < b { three(); } }").unwrap();
        let names: Vec<String> = all.iter().map(Mutant::name).collect();
        let select = |ids: &[String]| with_ids(&all, all[..1].to_vec(), ids);
        assert_eq!(select(&[]).unwrap(), all[..1]);
        assert_eq!(select(&[names[1].clone(), names[1].clone()]).unwrap(), all[1..2]);
        assert!(select(&["0".to_owned()]).is_err_and(|it| it.contains("there is no mutant")));
        assert!(select(&names).is_err_and(|it| it.contains("change the same code")));
    }

    #[test]
    fn a_sample_leaves_out_the_mutants_of_earlier_samples() {
        let source = format!("fn run() {{ {} }}", "step(); ".repeat(30));
        let all = sites::list("log.rs", &source).unwrap();
        let ids = |sample, without: &[u64]| -> BTreeSet<u32> {
            draw(&all, sample, 10, without).iter().map(|mutant| mutant.id).collect()
        };
        let seen = &ids(0, &[]) | &(&ids(1, &[]) | &ids(1, &[0]));
        assert!(!ids(2, &[]).is_disjoint(&seen));
        assert!(ids(2, &[0, 1]).is_disjoint(&seen));
        assert_eq!(ids(2, &[0, 1]).len(), 10);
    }
}
