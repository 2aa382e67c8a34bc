//! Re-exports [`detcd_client::recipes`].
//!
//! The binary runs the example [`programs`] against a real cluster. The tests run the same programs in the simulator.

pub use detcd_client::recipes::*;
pub use detcd_client::{Channel, Client, api};

#[cfg(doctest)]
#[doc = include_str!("../../../docs/start/recipes.md")]
struct Manual;
