//! Tests of elections, the log, snapshots and the checks of messages.

mod data_formats;
mod elections;
mod log_store;
mod messages;
mod snapshots;
