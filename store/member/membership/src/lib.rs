//! Founds and joins clusters, and changes their members.

pub mod bootstrap;
pub mod reconfigure;
