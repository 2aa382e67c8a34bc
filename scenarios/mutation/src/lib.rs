//! Measures the simulator with mutants: the known bugs in `scenarios/mutants/`, and mechanical changes.
//!
//! One build contains all mutants, each behind a switch. A survey with all switches off records the seeds that reach
//! each mutant, and a search runs only those seeds.

mod build;
mod error;
mod mechanical;
mod patches;
mod simulator;
mod tree;
mod workshop;

pub use self::error::MutantError;
pub use self::mechanical::MechanicalCommand;
pub use self::patches::command::PatchesCommand;
pub use self::patches::patch::{Misfit, Mutant};
pub use self::patches::scoreboard::{Row, Scoreboard, median};
pub use self::patches::search::{Fate, Kill, Trial};
pub use self::simulator::Passed;
pub use self::workshop::Workshop;
