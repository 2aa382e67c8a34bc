//! The integration tests of this package. They are one program, because linking each program with the store takes long.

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
