//! Synchronises folders. Equal files stay untouched, so that Cargo rebuilds as little as possible.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{MutantError, Result, file, first_line};

/// Makes `copy` contain exactly the files of `tree` that git does not ignore. Returns their relative paths.
pub(super) fn make_like(tree: &Path, copy: &Path) -> Result<Vec<PathBuf>> {
    let listing = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(tree)
        .output()
        .map_err(|source| MutantError::Program { program: "git".to_owned(), source })?;
    if !listing.status.success() {
        return Err(MutantError::Git(first_line(&listing)));
    }
    let names = String::from_utf8_lossy(&listing.stdout).into_owned();
    let wanted: BTreeSet<PathBuf> = names
        .split('\0')
        .filter(|name| !name.is_empty())
        .map(PathBuf::from)
        .filter(|name| tree.join(name).is_file())
        .collect();
    for name in &wanted {
        copy_if_different(&tree.join(name), &copy.join(name))?;
    }
    remove_others(copy, copy, &wanted)?;
    Ok(wanted.into_iter().collect())
}

pub(super) fn copy_folder(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to).map_err(|error| file(to, error))?;
    for entry in fs::read_dir(from).map_err(|error| file(from, error))? {
        let path = entry.map_err(|error| file(from, error))?.path();
        let target = to.join(path.file_name().unwrap_or_default());
        if path.is_dir() {
            copy_folder(&path, &target)?;
        } else {
            copy_if_different(&path, &target)?;
        }
    }
    Ok(())
}

fn copy_if_different(from: &Path, to: &Path) -> Result<()> {
    let wanted = fs::read(from).map_err(|source| file(from, source))?;
    if fs::read(to).is_ok_and(|present| present == wanted) {
        return Ok(());
    }
    if let Some(folder) = to.parent() {
        fs::create_dir_all(folder).map_err(|source| file(folder, source))?;
    }
    fs::write(to, wanted).map_err(|source| file(to, source))
}

/// Removes the files below `folder` that are not in `wanted`.
fn remove_others(root: &Path, folder: &Path, wanted: &BTreeSet<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(folder).map_err(|source| file(folder, source))? {
        let path = entry.map_err(|source| file(folder, source))?.path();
        if path.is_dir() {
            remove_others(root, &path, wanted)?;
        } else if path.strip_prefix(root).is_ok_and(|name| !wanted.contains(name)) {
            fs::remove_file(&path).map_err(|source| file(&path, source))?;
        }
    }
    Ok(())
}
