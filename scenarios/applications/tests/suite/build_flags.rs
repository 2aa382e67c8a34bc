//! Tests the error of a build without `--cfg madsim`.

use std::fs;
use std::path::Path;
use std::process::Command;

#[test]
fn a_build_without_the_flag_prints_the_lines_of_the_manuals() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    // rustc needs no dependencies here, because it expands `compile_error!` before it reports unresolved imports.
    let output = Command::new("rustc")
        .args(["--edition=2024", "--crate-type=lib", "--emit=metadata", "--color=never"])
        .args(["--out-dir", env!("CARGO_TARGET_TMPDIR")])
        .arg(root.join("sim/src/lib.rs"))
        .output()
        .unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    for (manual, start) in [
        ("docs/test/simulation.md", "RUSTFLAGS="),
        ("docs/test/applications.md", "build.rustflags"),
    ] {
        let text = fs::read_to_string(root.join(manual)).unwrap();
        let wanted = text.lines().find(|line| line.starts_with(start)).expect(manual);
        assert!(errors.lines().any(|line| line.trim() == wanted), "no {wanted:?} in:\n{errors}");
    }
}
