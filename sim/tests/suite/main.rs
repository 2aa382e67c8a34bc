//! All integration tests, in one binary because linking against the store is slow.

mod cluster;
mod determinism;
mod disk;
mod network;
mod process;
mod redb;
mod runtime;
