//! All integration tests, in one binary because linking against the store is slow.

mod cluster;
mod compaction;
mod crowd;
mod determinism;
mod disk;
mod elections;
mod floods;
mod founding;
mod grpc;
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
