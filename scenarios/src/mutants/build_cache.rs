//! Starts the mutants' target folder as a copy of the workspace's, so that Cargo reuses the compiled libraries.
//!
//! Cargo detects changes by modification times. Sources and compiled files both keep their times, so a library is up to
//! date in the copy only if it is up to date in the workspace.
//!
//! The files are not hard-linked, because a build in the copy must never overwrite the workspace's files.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::{Result, file};

/// Creates `target` from the debug build of `tree`. `sources` names the files of `copy`, which must equal those of
/// `tree`.
///
/// Does nothing if `target` exists. It may then contain a mutant, and old times would make Cargo keep that mutant.
pub(super) fn seed(tree: &Path, copy: &Path, sources: &[PathBuf], target: &Path) -> Result<()> {
    let built = tree.join("target").join("debug");
    if target.exists() || !built.exists() {
        return Ok(());
    }
    for name in sources {
        let to = copy.join(name);
        copy_time(&tree.join(name), &to).map_err(|source| file(&to, source))?;
    }
    // The final rename keeps Cargo from seeing the truncated files of an interrupted copy.
    let partial = target.with_extension("partial");
    drop(fs::remove_dir_all(&partial));
    for folder in [".fingerprint", "build", "deps"] {
        copy_compiled(&built.join(folder), &partial.join("debug").join(folder))?;
    }
    fs::rename(&partial, target).map_err(|source| file(target, source))
}

fn copy_compiled(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to).map_err(|source| file(to, source))?;
    let Ok(entries) = fs::read_dir(from) else { return Ok(()) };
    for entry in entries.flatten() {
        let (path, copied) = (entry.path(), to.join(entry.file_name()));
        // Programs and test binaries are large, and no build depends on them.
        let is_program = from.ends_with("debug/deps") && path.extension().is_none();
        if path.is_dir() {
            copy_compiled(&path, &copied)?;
        } else if !is_program {
            fs::copy(&path, &copied)
                .and_then(|_| copy_time(&path, &copied))
                .map_err(|source| file(&copied, source))?;
        }
    }
    Ok(())
}

fn copy_time(from: &Path, to: &Path) -> io::Result<()> {
    File::open(to)?.set_modified(fs::metadata(from)?.modified()?)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use super::*;

    #[test]
    fn times_are_copied_once_and_a_mutant_does_not_change_the_original_library() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        let time = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        let modified = |name| fs::metadata(path(name)).unwrap().modified().unwrap();
        let write = |name, text: &str, seconds| {
            fs::create_dir_all(path(name).parent().unwrap()).unwrap();
            fs::write(path(name), text).unwrap();
            File::open(path(name)).unwrap().set_modified(time(seconds)).unwrap();
        };
        let run = || seed(&path("tree"), &path("copy"), &["lib.rs".into()], &path("out")).unwrap();
        let (original, copied) = ("tree/target/debug/deps/a.rlib", "out/debug/deps/a.rlib");
        write("tree/lib.rs", "source", 10);
        write(original, "original", 20);
        write("copy/lib.rs", "source", 30);
        run();
        assert_eq!((modified("copy/lib.rs"), modified(copied)), (time(10), time(20)));

        write(copied, "mutant", 40);
        write("copy/lib.rs", "source", 50);
        run();
        assert!(modified("copy/lib.rs") > modified(copied), "Cargo must rebuild the library");
        assert_eq!(fs::read_to_string(path(original)).unwrap(), "original");
    }
}
