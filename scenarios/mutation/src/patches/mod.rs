//! Known bugs, as patches.

pub(crate) mod command;
pub(crate) mod patch;
pub(crate) mod scoreboard;
pub(crate) mod search;
pub(crate) mod switches;
