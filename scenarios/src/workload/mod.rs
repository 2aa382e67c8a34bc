//! Runs the workload of `jepsen-like` in the simulation.

mod commands;
mod connection;
mod json;
mod machine;
mod snapshot_restore;

#[expect(deprecated, reason = "a released name")]
pub use jepsen_like::workload::Crew;
pub use jepsen_like::workload::{
    Administrator, Ask, Asked, Caretaker, Client, ClientSetup, Endpoints, Holder, Knowledge,
    Locker, Login, MaintenanceSession, Observer, Progress, Recorder, SavedSnapshot, StopSign,
    Tally, Tasks, User, Version, Wanted, Watcher, burst, fill, fill_until, grant_many, set_up,
};

pub(crate) use self::commands::{
    alarm_change, automatic_compaction, commands, is_compaction, lease_change, proposed,
    published_member,
};
pub(crate) use self::connection::{Connection, Protocol};
pub use self::machine::Machine;
pub use self::snapshot_restore::restore_saved;
pub(crate) use self::snapshot_restore::{HASH_BYTES, read_snapshot, restore_onto};

pub type Session = jepsen_like::workload::Session<Machine>;
pub type Operator = jepsen_like::workload::Operator<Machine>;
