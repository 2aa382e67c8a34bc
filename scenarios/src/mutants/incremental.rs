//! Makes Cargo compile mutants incrementally.
//!
//! The workspace's profile compiles each changed package from scratch, but a mutant changes only a few functions.
//! With small codegen units, the compiler reuses most of the previous build.

use super::{Mutant, openraft_source};

/// The packages that mutants patch, and the packages of the simulator that depend on them.
const PACKAGES: [&str; 4] = ["detcd-machine", "detcd-node", "scenarios", "sim"];

/// The arguments for `cargo build`.
pub(super) fn arguments(mutant: &Mutant) -> Vec<String> {
    // The unpatched openraft keeps its settings, so that Cargo reuses the workspace's build of it.
    let upstream = mutant.is_upstream.then_some(openraft_source::FOLDER);
    let packages = PACKAGES.into_iter().chain(upstream);
    let settings = |package| {
        ["incremental=true", "codegen-units=256"]
            .map(|setting| format!("--config=profile.dev.package.{package}.{setting}"))
    };
    packages.flat_map(settings).collect()
}
