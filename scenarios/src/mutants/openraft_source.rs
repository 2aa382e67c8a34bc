//! Copies openraft's published source, so that mutants can patch it.
//!
//! Cargo's registry folder already contains the source. The copy is in the folder `openraft/` of the copied tree, and
//! replaces the package of the registry.

use std::fs;
use std::path::{Path, PathBuf};

use super::copy::copy_folder;
use super::{MutantError, Result, file};

/// The folder of openraft's source, in the copied tree and in the paths of patches. Also the name of the package.
pub(super) const FOLDER: &str = "openraft";
/// The lines to append to the copied tree's `Cargo.toml`, so that Cargo uses the copy of openraft.
const PATCH: &str = "\n[patch.crates-io.openraft]\npath = \"openraft\"\n";
/// The lines that make the copy of openraft a workspace of its own, separate from the enclosing one.
const OWN_WORKSPACE: &str = "\n[workspace]\n";

/// Whether a patch changes openraft's source. It may also change the tree.
pub(super) fn is_meant(patch: &str) -> bool {
    let mut targets = patch.lines().filter_map(|line| line.strip_prefix("+++ b/"));
    targets.any(|path| Path::new(path).starts_with(FOLDER))
}

/// Finds openraft's source in the output of `cargo metadata`.
pub(super) fn find(metadata: &[u8]) -> Result<PathBuf> {
    let unknown = |why: String| MutantError::Upstream(why);
    let read: serde_json::Value =
        serde_json::from_slice(metadata).map_err(|error| unknown(error.to_string()))?;
    let packages = read["packages"].as_array().into_iter().flatten();
    let manifest = packages
        .filter(|package| package["name"] == FOLDER)
        .find_map(|package| package["manifest_path"].as_str())
        .ok_or_else(|| unknown("`cargo metadata` names no such package".to_owned()))?;
    let folder = Path::new(manifest).parent();
    Ok(folder.unwrap_or(Path::new(".")).to_owned())
}

/// Synchronises `root/openraft` with the source. Equal files stay untouched.
pub(super) fn copy(source: &Path, root: &Path) -> Result<()> {
    let target = root.join(FOLDER);
    // Deletes a copy of another openraft version, so that none of its files remain.
    if !fs::read_to_string(target.join("Cargo.toml"))
        .is_ok_and(|old| old.contains(&source_line(source)))
    {
        drop(fs::remove_dir_all(&target));
    }
    copy_folder(&source.join("src"), &target.join("src"))?;
    let manifest = source.join("Cargo.toml");
    let text = fs::read_to_string(&manifest).map_err(|error| file(&manifest, error))?;
    // Removes tests and benchmarks from the manifest, because their files are not copied.
    let tests = text.find("\n[[test]]").unwrap_or(text.len());
    let (built, rest) = text.split_at(tests);
    let dependencies = rest.find("\n[dependencies").map_or("", |at| &rest[at..]);
    let own = target.join("Cargo.toml");
    fs::write(&own, format!("{built}{dependencies}{OWN_WORKSPACE}{}", source_line(source)))
        .map_err(|error| file(&own, error))
}

/// A marker comment for the copy's manifest. It holds the source path, which includes openraft's version.
fn source_line(source: &Path) -> String {
    format!("# {}\n", source.display())
}

/// Makes the workspace at `root` use the copy of openraft.
pub(super) fn take(root: &Path) -> Result<()> {
    let manifest = root.join("Cargo.toml");
    let text = fs::read_to_string(&manifest).map_err(|error| file(&manifest, error))?;
    fs::write(&manifest, text + PATCH).map_err(|error| file(&manifest, error))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{find, is_meant};

    #[test]
    fn a_patch_of_openraft_is_known_by_its_paths() {
        assert!(is_meant("story\n--- a/openraft/src/a.rs\n+++ b/openraft/src/a.rs\n"));
        assert!(!is_meant("openraft's bug\n--- a/store/x.rs\n+++ b/store/x.rs\n"));
    }

    #[test]
    fn the_source_is_found_where_cargo_has_it() {
        let metadata = br#"{"packages":[{"name":"a","manifest_path":"/a/Cargo.toml"},
            {"name":"openraft","manifest_path":"/r/openraft-1/Cargo.toml"}]}"#;
        assert_eq!(find(metadata).unwrap(), Path::new("/r/openraft-1"));
        assert!(find(b"{}").is_err());
    }
}
