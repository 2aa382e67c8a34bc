#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "backups use real files and clocks"
)]
//! `detcd backup` saves snapshots in a folder or an S3 bucket, and restores them.
//!
//! A backup is a plain snapshot file with the time in its name. There is no index that could be lost or outdated.

mod bucket;
mod change_files;
mod flags;
mod https;
mod inspect;
mod location;
mod metrics;
mod moment;
mod output;
mod reader;
mod restore;
mod s3_settings;
mod save;
mod scratch;
mod shared_bucket;
mod snapshot;
mod undo;

pub use self::flags::Command;

use self::flags::Action;

/// Runs a command and prints its results. With `save --every`, it returns only if the flags are wrong.
pub async fn run(command: &Command) -> Result<(), String> {
    match &command.action {
        Action::Save(flags) => save::run(flags).await,
        Action::List(flags) => inspect::list(flags).await,
        Action::Verify(flags) => inspect::verify(flags).await,
        Action::Restore(flags) => restore::run(flags).await,
        Action::Undo(flags) => undo::run(flags).await,
    }
}
