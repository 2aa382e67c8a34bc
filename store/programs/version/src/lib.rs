//! The release and the commit of this build.
//!
//! Only programs depend on this package, because every commit changes it.

/// The abbreviated commit, or `unknown`.
pub const COMMIT: &str = env!("DETCD_COMMIT");

/// What `--version` prints after the name of a program.
pub const DESCRIPTION: &str =
    concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("DETCD_COMMIT"), ")");
