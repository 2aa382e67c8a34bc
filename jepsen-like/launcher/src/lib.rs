//! Starts servers with etcd's flags on this machine, for tests and benchmarks.
//!
//! This package uses only the command line and the operating system, so it treats detcd and etcd alike.

mod flags;
mod folder;
mod ports;
mod process;

pub use rustix::process::Signal;

pub use self::flags::{MemberFlags, initial_cluster};
pub use self::folder::Folder;
pub use self::ports::{free_port, is_free};
pub use self::process::Process;
