//! Tests of HTTP/2 and gRPC on the simulated network.

mod floods;
mod grpc;
mod http2;
mod idle_connections;
mod limits;
mod malformed;
mod pings;
mod world;
