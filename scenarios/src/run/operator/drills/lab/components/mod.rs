//! Runs one part of a member by itself, with random requests and faults, and compares it with a model.
//!
//! A whole cluster seldom brings its log or its database into an unusual state. Here a seed reaches many such states.

mod applied_state;
mod command_series;
mod copied_files;
mod database;
mod database_commits;
mod database_ends;
mod database_faults;
mod database_model;
mod database_reads;
mod follower;
mod founder;
mod large_index;
mod lives;
mod log;
mod log_faults;
mod log_limits;
mod log_model;
mod messages;
mod partial_snapshots;
mod raft_parts;
mod releases;
mod replacements;
mod specimen;
mod stored_machine;
mod tap;
mod token_table;
mod transfers;

pub(super) use self::copied_files::{in_format_1, leftovers};
use super::Experiment;

pub(super) const EXPERIMENTS: [Experiment; 18] = [
    applied_state::EXPERIMENT,
    log::EXPERIMENT,
    database::EXPERIMENT,
    transfers::SLOW_COPIES,
    follower::EXPERIMENT,
    founder::EXPERIMENT,
    database_faults::STARTS,
    database_faults::CHANGES,
    database_faults::SNAPSHOTS,
    database_faults::FORMATS,
    partial_snapshots::EXPERIMENT,
    database_ends::EXPERIMENT,
    database_reads::EXPERIMENT,
    database_commits::EXPERIMENT,
    replacements::EXPERIMENT,
    log_faults::EXPERIMENT,
    log_limits::EXPERIMENT,
    raft_parts::EXPERIMENT,
];

/// These forms vary little between seeds, so they belong to drills that the swarm draws less often.
pub(super) const LARGE_INDEX: Experiment = large_index::EXPERIMENT;
pub(super) const RELEASES: Experiment = releases::EXPERIMENT;
pub(super) const TOKEN_TABLE: Experiment = token_table::EXPERIMENT;
