//! Tests an application beside a simulated detcd cluster, under faults, from a seed.
//!
//! A [`Simulation`] runs ordinary tokio programs, each on its own [`Machine`]. The programs record what they did in a
//! state of your type, and your checks judge that state. `docs/test/applications.md` is the manual, and
//! `examples/lock_worker.rs` is a complete test.

mod checks;
mod client_layer;
mod failure;
mod history;
mod journal;
mod machine;
mod network;
mod page;
mod process;
mod random_faults;
mod run;
mod script;
mod seeds;
mod simulation;
mod tokio_driver;

pub use client_faults::Check as ClientCheck;
pub use detcd_client as client;

pub use self::failure::{Failure, FailureKind};
pub use self::machine::Machine;
pub use self::network::Listener;
pub use self::simulation::{Outcome, Simulation};

#[cfg(doctest)]
#[doc = include_str!("../../../docs/test/applications.md")]
struct Manual;
