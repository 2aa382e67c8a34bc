//! Starts and stops a member on tokio. [`detcd_embed`] offers the same without the daemon's dependencies.

pub use detcd_embed::{Member, start, start_with_index, stop};
