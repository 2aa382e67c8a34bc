//! Arguments of `top` and `doctor`.

use std::ffi::OsString;

use clap::Args;

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Top {
    /// Count only keys with this prefix
    #[arg(value_name = "[PREFIX]")]
    pub arguments: Vec<OsString>,
    /// Print this many frames as plain text and exit; 0 to run until interrupted
    #[arg(short = 'n', long, default_value_t = 0)]
    pub count: u64,
    /// Number of path segments after PREFIX by which keys are grouped
    #[arg(long, default_value_t = 2)]
    pub depth: usize,
    /// Time between frames, from 100ms to 1h
    #[arg(long, default_value = "2s")]
    pub interval: String,
    /// Show no prefixes, and neither read nor watch their keys
    #[arg(long)]
    pub members_only: bool,
    /// Column to sort prefixes by: prefix, keys, bytes, watchers, reads or writes
    #[arg(long, default_value = "writes")]
    pub sort_by: String,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Doctor {
    /// Exit with code 1 for warnings too
    #[arg(long)]
    pub strict: bool,
}
