//! Re-exports [`detcd_client::recipes`]. The binary runs their [`programs`] against a real cluster, and the tests run
//! them in the simulator.

pub use detcd_client::recipes::*;
pub use detcd_client::{Channel, Client, api};

#[cfg(doctest)]
#[doc = include_str!("../../../docs/start/recipes.md")]
struct Manual;
