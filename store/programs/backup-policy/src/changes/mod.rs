//! Stores the changes between snapshots, and rebuilds the state of any moment from them.
//!
//! Each snapshot starts a [`Chain`] of files. A watch supplies the changes of keys. Leases and users have no events, so
//! the recorder reads them every second. A file with such a reading is a *mark*: it ends with the whole state of one time.
//!
//! Overlapping jobs need no lock. No file is ever changed, each job stores its snapshots under names of its own, and
//! jobs that continue the same chain only make it branch. A [`Survey`] tells what the files can restore.

mod catalog;
mod chain;
mod connection;
mod contents;
mod feed;
mod file;
mod merge;
mod probe;
mod recorder;
mod replay;
mod schedule;
mod site;
mod summary;
mod survey;
mod undo;

pub use self::catalog::{Catalog, Moment, Route};
pub use self::chain::Chain;
pub use self::connection::{Connection, Pieces};
pub use self::file::{FileName, Time};
pub use self::replay::Replay;
pub use self::site::ChangeSite;
pub use self::summary::Summary;
pub use self::survey::{Archive, Survey};
pub use self::undo::{Remedy, Undo};
