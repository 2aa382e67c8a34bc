//! Starts and stops a member on tokio. [`detcd_embed`] offers the same without the daemon's dependencies.

pub use detcd_embed::{Member, start, stop};
