//! All integration tests, in one binary because linking against the store is slow.

mod bootstrap;
mod cluster;
mod compaction;
mod determinism;
mod disk;
mod elections;
mod floods;
mod grpc;
mod idle_connections;
mod jwt;
mod leaderless;
mod lease;
mod limits;
mod malformed;
mod membership;
mod network;
mod pings;
mod process;
mod redb;
mod runtime;
mod takeover;
mod watchers;

mod http2;
