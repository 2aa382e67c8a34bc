//! Draws mutants from the core of the member.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use sim_random::{Key, Stream, Streams};

use crate::error::Error;
use crate::mutant::{Half, Mutant};
use crate::sites;

/// The packages in `store/` that are mutated.
pub(crate) const PACKAGES: [&str; 10] = [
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

/// The content of each file of the workspace, by its path.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

/// Reads the files that git does not ignore. Later edits then cannot move the bytes of a mutant.
pub(crate) fn read_files(tree: &Path) -> Result<Files, Error> {
    let listing = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(tree)
        .output()
        .map_err(Error::at(Path::new("git")))?;
    if !listing.status.success() {
        let output = String::from_utf8_lossy(&listing.stderr).into_owned();
        return Err(Error::Program { program: "git ls-files", output });
    }
    let read = |name: &str| {
        let path = tree.join(name);
        Ok((name.to_owned(), fs::read(&path).map_err(Error::at(&path))?))
    };
    let names = String::from_utf8_lossy(&listing.stdout);
    names.split('\0').filter(|name| tree.join(name).is_file()).map(read).collect()
}

fn is_mutated(file: &str) -> bool {
    PACKAGES.iter().any(|package| file.starts_with(&format!("store/{package}/src/")))
        && file.ends_with(".rs")
        && !SKIPPED.iter().any(|word| file.contains(word))
}

/// Draws `count` mutants that do not overlap. Each mutant has its own random rank, so an edit of the source changes
/// few mutants of a sample. With `only`, the other half is left out before the draw.
pub(crate) fn draw(
    files: &Files,
    seed: u64,
    count: usize,
    only: Option<Half>,
) -> Result<Vec<Mutant>, Error> {
    let mut all = Vec::new();
    for (file, content) in files.iter().filter(|(file, _)| is_mutated(file)) {
        let listed = sites::list(file, &String::from_utf8_lossy(content));
        all.extend(listed.map_err(|error| Error::malformed(Path::new(file), error))?);
    }
    all.retain(|mutant| only.is_none_or(|half| half == mutant.half()));
    let key = |mutant: &Mutant| Key::of("rank").number(mutant.id.into());
    all.sort_by_key(|mutant| Streams::new(seed).draw(Stream::Fault, key(mutant)).bits());
    let (sites, mut drawn) = (all.len(), Vec::<Mutant>::new());
    for mutant in all {
        if drawn.len() < count && !drawn.iter().any(|earlier| earlier.overlaps(&mutant)) {
            drawn.push(mutant);
        }
    }
    eprintln!("drew {} of {sites} mutants", drawn.len());
    Ok(drawn)
}
