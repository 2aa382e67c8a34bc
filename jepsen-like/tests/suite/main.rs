//! The integration tests of this package, as one binary.

mod checkers;
mod history_file;
mod jepsen_etcd;
