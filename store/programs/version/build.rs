//! Finds the commit of the build. `DETCD_GIT_SHA` names it if the source is no checkout.

use std::env;
use std::path::Path;
use std::process::Command;

#[expect(clippy::disallowed_methods, reason = "a build script runs outside the member")]
fn main() {
    println!("cargo::rerun-if-env-changed=DETCD_GIT_SHA");
    let commit = env::var("DETCD_GIT_SHA").ok().filter(|it| !it.is_empty()).or_else(checked_out);
    println!("cargo::rustc-env=DETCD_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
}

fn checked_out() -> Option<String> {
    // A copy inside another project's repository must not take that project's commit.
    git(&["rev-parse", "--show-prefix"]).filter(|it| it == "store/programs/version/")?;
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    // A packed branch has no file of its own, but its next commit extends the log of HEAD.
    for name in ["HEAD", "logs/HEAD"].into_iter().chain(branch.as_deref()) {
        let path = git(&["rev-parse", "--git-path", name])?;
        // Cargo would run this script at every build for a missing file.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=9", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
