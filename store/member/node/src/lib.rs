//! A detcd member. [`node`] starts and stops it; the other packages of `store/` are its parts, and are re-exported
//! here.
//!
//! Time, randomness, tasks, sockets and files come only from [`runtime`]. No other part may know whether its clock,
//! network and disk are real or simulated.

pub mod inspect;
pub mod node;
mod reload;

pub use detcd_auth as auth;
pub use detcd_config::{self as config, version};
pub use detcd_data_dir::{export, lost_log, restore, takeover};
pub use detcd_etcd_format as etcd_format;
pub use detcd_lease as lease;
pub use detcd_membership::{bootstrap, reconfigure};
pub use detcd_raft::{self as raft, observer};
pub use detcd_repair as repair;
pub use detcd_replica::{self as replica, peer};
pub use detcd_runtime::{self as runtime, stop, tasks};
pub use detcd_server as api;
pub use detcd_state as state;
pub use detcd_storage as storage;
pub use detcd_telemetry::printable;
pub use detcd_tls as tls;
pub use detcd_transport as grpc;
pub use detcd_wal as wal;
pub use detcd_watch as watch;

#[deprecated(note = "use `inspect`")]
pub mod window {
    pub use crate::inspect::*;
}
