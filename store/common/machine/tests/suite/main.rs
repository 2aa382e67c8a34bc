//! Tests the state machine with scripts, with models, and with stored data.

mod cost;
mod large_index;
mod model;
mod ownership;
mod permissions;
mod read_txn;
mod releases;
mod restore;
mod scripts;
mod support;
