//! The simulated cluster of a run: its members, their processes and links, and what they report.

pub(super) mod attribution;
pub(super) mod clock_offsets;
pub(super) mod config;
pub(super) mod disk_damage;
pub(super) mod extreme_settings;
pub(super) mod links;
pub(super) mod member_events;
pub(super) mod members;
pub(super) mod processes;
pub(super) mod proxy;
pub(super) mod quorum;
pub(super) mod roster;
