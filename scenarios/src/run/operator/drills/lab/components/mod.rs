//! Runs one part of a member by itself, with random requests and faults, and compares it with a model.
//!
//! A whole cluster seldom brings its log or its database into an unusual state. Here a seed reaches many such states.

mod applied_state;
mod database;
mod database_model;
mod follower;
mod founder;
mod lives;
mod log;
mod log_model;
mod transfers;

use super::Experiment;

pub(super) const EXPERIMENTS: [Experiment; 6] = [
    applied_state::EXPERIMENT,
    log::EXPERIMENT,
    database::EXPERIMENT,
    transfers::SLOW_COPIES,
    follower::EXPERIMENT,
    founder::EXPERIMENT,
];
