//! The command line tools.
//!
//! [`cli`] parses the command line, [`command`] turns it into requests, and [`mod@print`] turns responses into text.
//! Parsing and printing are pure.
//!
//! The tools talk to running members only through the public API, like every other client.

#![allow(
    rustdoc::invalid_html_tags,
    rustdoc::broken_intra_doc_links,
    reason = "the doc comments of arguments are the help text"
)]
#![warn(clippy::print_stderr)]

#[macro_use]
mod notice;

pub mod cli;
pub mod command;
mod completion;
pub mod discovery;
pub mod duration;
mod endpoint;
mod endpoint_choice;
pub mod environment;
pub mod failure;
mod go_text;
mod help;
mod http_page;
mod key_file;
pub mod key_range;
mod login;
mod message_limits;
mod metrics;
pub mod offline;
pub mod output;
pub mod print;
pub mod progress;
mod resumable_watch;
mod scan;
pub mod session;
mod survey;
mod terminal;
mod tls;
mod tls_verdict;
mod transport;
pub mod txn_script;
