//! The simulated world: time, entropy, disks, network and processes of a whole cluster in one thread.
//!
//! A run is determined by one seed: the same seed produces the same events. [`run`] creates a thread and a madsim
//! executor, [`Streams`] provides independent randomness for each part of the world, and [`Trace`] hashes the events
//! so that runs can be compared.
//!
//! | module | simulates | given to a member as |
//! |---|---|---|
//! | [`runtime`] | tasks, timers, clocks and entropy | the type [`SimRuntime`] |
//! | [`disk`] | a directory that loses unsynced data | `Arc<dyn Disk>` |
//! | [`network`] | byte streams over slow, cut or clogged links | `Arc<dyn Network>` |
//! | [`process`] | machines that start, fail, pause and lose power | nothing; it runs the member |
//!
//! Disks and the network treat keys, log entries and messages as opaque bytes.

#[cfg(not(any(madsim, doc, doctest)))]
compile_error!(
    r#"the simulator needs `--cfg madsim`. The missing flag also causes the errors below.

To install the simulator, run this with the URL of the detcd repository:

    RUSTFLAGS="--cfg madsim" cargo install --locked --git URL scenarios

In a project that depends on detcd-sim, add this at the top of .cargo/config.toml:

    build.rustflags = ["--cfg", "madsim", "--cfg", "tokio_unstable"]

The detcd repository already sets the flag in its .cargo/config.toml.
A RUSTFLAGS variable or a `target.*.rustflags` setting replaces `build.rustflags`. Remove it, or add the flags to it."#
);

mod branch;
mod clock;
pub mod cluster;
mod context;
pub mod disk;
pub mod log;
mod memory;
pub mod network;
pub mod process;
pub mod runtime;
pub mod trace;
pub mod watch;

pub use clock::SimInstant;
pub use cluster::{ClientHost, Cluster, ClusterConfig, run_client};
pub use madsim::task::spawn_local;
pub use memory::Usage;
pub use process::{Hardware, Host, Surroundings, World};
pub use runtime::{Panic, SimRuntime, run};
pub use sim_random::{self as random, Stream, Streams};
pub use trace::Trace;
