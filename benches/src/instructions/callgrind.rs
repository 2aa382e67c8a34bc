//! Runs this program under callgrind, and reads the instruction count from the profile.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::failure::{Result, ensure};

/// Counts the instructions that this program executes with `arguments`, in all threads.
///
/// Shared libraries are left out, because libc chooses its `memcpy` and `memcmp` by CPU model, and their counts would
/// differ between machines. Allocations are counted, because mimalloc is linked into the program.
pub(super) fn count(arguments: &[&str]) -> Result<u64> {
    let (program, folder) = (std::env::current_exe()?, tempfile::tempdir()?);
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--quiet", "--callgrind-out-file=profile"])
        .args(["--compress-strings=no", "--compress-pos=no"])
        .arg(&program)
        .args(arguments)
        .current_dir(&folder)
        // By default, mimalloc returns memory to the system after a delay, so the count would depend on timing.
        .env("MIMALLOC_PURGE_DELAY", "-1")
        .output()
        .map_err(|error| format!("cannot run valgrind, which .ci/install installs: {error}"))?;
    let messages = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "valgrind failed: {}", String::from_utf8_lossy(&messages));
    instructions_in(&program, &fs::read_to_string(folder.path().join("profile"))?)
}

/// Sums the cost lines of `program`. In callgrind's format, `ob=` names the binary that the following lines belong to,
/// and a cost line consists of a line number and a count.
fn instructions_in(program: &Path, profile: &str) -> Result<u64> {
    let (mut lines, mut is_in_program, mut sum) = (profile.lines(), false, 0);
    while let Some(line) = lines.next() {
        if let Some(object) = line.strip_prefix("ob=") {
            is_in_program = Path::new(object) == program;
        } else if line.starts_with("calls=") {
            // The next line repeats the cost of the called function, which has its own cost lines.
            lines.next();
        } else if is_in_program && line.starts_with(|first: char| first.is_ascii_digit()) {
            sum += line.split_whitespace().nth(1).map_or(Ok(0), str::parse::<u64>)?;
        }
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_libraries_and_inclusive_costs_are_not_counted() {
        let profile = "events: Ir\nob=/benches\nfn=main\n0 5\ncob=/libc.so\ncfn=memcpy\ncalls=1 0\n0 900\n0 2\n\
                       ob=/libc.so\nfn=memcpy\n12 900\nob=/benches\nfn=apply\n0 30\ntotals: 937\n";
        assert_eq!(instructions_in(Path::new("/benches"), profile).unwrap(), 37);
    }
}
