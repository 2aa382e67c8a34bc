//! Runs backup jobs against a simulated member and a location in memory.

mod age;
mod lab;
mod overlap;
mod place;
