//! Recipes on the etcd v3 API: a [`lock`], a leader [`election`], a service [`registry`] and a [`config`] service.
//!
//! [`programs`] has a short program for each recipe. `docs/start/recipes.md` helps to choose a recipe.
//!
//! Calls wait while the cluster is unavailable. Wrap them in `tokio::time::timeout` to give up.

pub mod config;
pub mod election;
mod error;
pub mod lock;
mod mirror;
pub mod programs;
pub mod registry;
mod requests;
mod retry;
mod session;

pub use self::error::{Error, Result};
