//! Compares detcd with etcd: both receive the same requests, and every field of their answers is
//! compared.
//!
//! A [program](generate::program) is a list of requests generated from a seed and a program number. It runs on an
//! emptied single-member cluster of each server ([`pair`]). If a difference matches none of the [`known_differences`],
//! the program is minimized ([`shrink`]).
//!
//! Both servers are treated as black boxes, so that only behaviour that clients can observe is
//! compared.

pub mod auth;
pub mod channel;
pub mod fields;
pub mod generate;
pub mod known_differences;
pub mod pair;
pub mod request;
pub mod send;
pub mod server;
pub mod server_state;
pub mod session;
pub mod shrink;
pub mod states;
pub mod symbol;
pub mod watch;
