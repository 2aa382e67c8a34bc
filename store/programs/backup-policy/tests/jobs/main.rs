//! Runs backup jobs against a simulated member and a location in memory.

mod age;
mod overlap;
mod place;
mod world;
