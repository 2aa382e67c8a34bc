//! Runs the recipes in the simulator under faults, and against a real cluster.

#![cfg(test)]

mod config;
mod election;
mod lock;
mod real_cluster;
mod registry;
mod simulated;
