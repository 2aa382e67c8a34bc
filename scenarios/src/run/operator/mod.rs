//! The steps that an operator executes: maintenance, membership changes, reloads and mistakes.

pub(super) mod epilogue;
pub(super) mod maintenance;
pub(super) mod membership_changes;
pub(super) mod membership_steps;
pub(super) mod mistakes;
pub(super) mod reload;
mod takeover;
