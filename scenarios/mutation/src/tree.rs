//! Reads the workspace and openraft's source, and keeps a copy of them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Command, Output};

use crate::error::{MutantError, Result};

/// The content of each file, by its path.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

/// Reads the files that git does not ignore, and openraft's published source as the folder `openraft`.
pub(crate) fn read(tree: &Path) -> Result<Files> {
    let listing = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let names = stdout(Command::new("git").args(listing).current_dir(tree))?;
    let mut files = Files::new();
    for name in names.map_err(MutantError::Git)?.split('\0') {
        let path = tree.join(name);
        if path.is_file() {
            files.insert(name.to_owned(), fs::read(&path).map_err(MutantError::at(&path))?);
        }
    }
    let metadata = ["metadata", "--format-version", "1", "--locked"];
    let metadata = stdout(Command::new("cargo").args(metadata).current_dir(tree))?;
    let metadata: serde_json::Value =
        serde_json::from_str(&metadata.map_err(MutantError::Upstream)?).unwrap_or_default();
    let mut packages = metadata["packages"].as_array().into_iter().flatten();
    let source = packages
        .find(|package| package["name"] == "openraft")
        .and_then(|package| Path::new(package["manifest_path"].as_str()?).parent())
        .ok_or_else(|| MutantError::Upstream("Cargo names no such package".to_owned()))?;
    for name in names_below(source) {
        let path = source.join(&name);
        files.insert(format!("openraft/{name}"), fs::read(&path).map_err(MutantError::at(&path))?);
    }
    Ok(files)
}

/// Makes `copy` contain exactly `files`. Equal files stay untouched, because Cargo would compile them again.
pub(crate) fn write(files: &Files, copy: &Path) -> Result<()> {
    for name in names_below(copy).iter().filter(|name| !files.contains_key(*name)) {
        fs::remove_file(copy.join(name)).map_err(MutantError::at(copy))?;
    }
    for (name, content) in files {
        let path = copy.join(name);
        if fs::read(&path).ok().as_ref() != Some(content) {
            let written = make_parent(&path).and_then(|()| fs::write(&path, content));
            written.map_err(MutantError::at(&path))?;
        }
    }
    Ok(())
}

/// Creates `target` from the libraries of the tree's debug build. Cargo detects changes by modification times, so the
/// libraries and the unchanged sources keep theirs.
///
/// Does nothing if `target` exists. It may then contain other mutants, which old times would make Cargo keep.
pub(crate) fn seed_target(tree: &Path, copy: &Path, target: &Path) -> io::Result<()> {
    let built = tree.join("target/debug");
    if target.exists() || !built.exists() {
        return Ok(());
    }
    let copy_time =
        |from: &Path, to: &Path| File::open(to)?.set_modified(from.metadata()?.modified()?);
    for name in names_below(copy) {
        if fs::read(tree.join(&name)).ok() == Some(fs::read(copy.join(&name))?) {
            copy_time(&tree.join(&name), &copy.join(&name))?;
        }
    }
    // The final rename keeps Cargo from seeing the truncated files of an interrupted copy.
    let partial = target.with_extension("partial");
    fs::create_dir_all(&partial)?;
    for folder in [".fingerprint", "build", "deps"] {
        // Programs are large, and no build depends on them.
        let is_needed = |name: &String| folder != "deps" || name.contains('.');
        for name in names_below(&built.join(folder)).into_iter().filter(is_needed) {
            let name = Path::new(folder).join(name);
            let (from, to) = (built.join(&name), partial.join("debug").join(&name));
            make_parent(&to)?;
            // With a hard link, a build in the copy could overwrite the tree's library.
            fs::copy(&from, &to).and_then(|_| copy_time(&from, &to))?;
        }
    }
    fs::rename(&partial, target)
}

fn make_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)
}

/// The relative paths of all files below `folder`.
fn names_below(folder: &Path) -> Vec<String> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.path().is_dir() {
            names.extend(names_below(&entry.path()).iter().map(|rest| format!("{name}/{rest}")));
        } else {
            names.push(name);
        }
    }
    names
}

pub(crate) fn output(command: &mut Command) -> Result<Output> {
    let program = command.get_program().to_string_lossy().into_owned();
    command.output().map_err(|source| MutantError::Program { program, source })
}

/// The standard output of a command, or its standard error in one line if it fails.
pub(crate) fn stdout(command: &mut Command) -> Result<Result<String, String>> {
    let Output { status, stdout, stderr } = output(command)?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    Ok(if status.success() { Ok(text(&stdout)) } else { Err(text(&stderr).replace('\n', "; ")) })
}
