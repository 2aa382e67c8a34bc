//! The steps that an operator executes: maintenance, membership changes and reloads.

pub(super) mod maintenance;
pub(super) mod membership_changes;
pub(super) mod membership_steps;
pub(super) mod reload;
