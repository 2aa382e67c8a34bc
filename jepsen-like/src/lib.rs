//! Histories, models and checkers for etcd-like stores, and tests of real clusters.
//!
//! A [`History`](history::History) contains the requests and responses of clients, the events of watches and, in a
//! simulation, the reports of members. Checkers compare it with a reference model and never talk to a store.
//!
//! The clients of the [`workload`] produce histories in a simulated or a real cluster.
//!
//! The binary of this package tests a real cluster: it starts processes, injects faults, and writes a report. The
//! binary's modules are not part of this library, so that simulations do not have to compile them.
//!
//! This package must not use the store's implementation, so that a bug in the store cannot also
//! hide in a checker. Histories, the model and checkers must not use a network, a clock or
//! randomness, so that a history always gets the same verdict.

pub mod calls;
pub mod checker;
mod finding;
pub mod history;
pub mod http2;
pub mod model;
pub mod observation;
pub mod tcp;
pub mod workload;

pub use sim_random::dice;

pub use finding::{finding, sort_time};
