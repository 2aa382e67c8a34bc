//! Decides when `detcd backup` saves a snapshot, from which member, and which backups it removes.
//! [`changes`] covers the time between the snapshots.
//!
//! A [`Site`] does all input and output, so the same decisions run in the simulator.

mod backup;
pub mod changes;
mod job;
mod retention;
mod site;

pub use self::backup::{Backup, is_plain, parse_label};
pub use self::job::Job;
pub use self::retention::Retention;
pub use self::site::{Examined, Outcome, Site};
