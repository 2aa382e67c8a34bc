//! The integration tests of this package, as one binary.

mod checkers;
mod exit_codes;
mod history_file;
mod jepsen_etcd;
