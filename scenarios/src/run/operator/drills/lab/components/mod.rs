//! Runs one part of a member by itself, with random requests and faults, and compares it with a model.
//!
//! A whole cluster seldom brings its log or its database into an unusual state. Here a seed reaches many such states.

mod applied_state;
mod command_series;
mod database;
mod database_model;
mod follower;
mod founder;
mod large_index;
mod lives;
mod log;
mod log_model;
mod releases;
mod stored_machine;
mod token_table;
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

/// These forms vary little between seeds, so they belong to drills that the swarm draws less often.
pub(super) const LARGE_INDEX: Experiment = large_index::EXPERIMENT;
pub(super) const RELEASES: Experiment = releases::EXPERIMENT;
pub(super) const TOKEN_TABLE: Experiment = token_table::EXPERIMENT;
