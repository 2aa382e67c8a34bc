//! Tests the state machine with scripts, with models, and with stored data.

mod cost;
mod model;
mod ownership;
mod permissions;
mod read_txn;
mod restore;
mod scripts;
mod support;
