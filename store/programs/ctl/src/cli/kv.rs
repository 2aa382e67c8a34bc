//! Arguments of the commands about keys.

use std::ffi::OsString;

use clap::{ArgAction, Args};

#[derive(Args, Debug, Clone, PartialEq, Default)]
pub struct Put {
    /// Key and value
    #[arg(value_name = "KEY VALUE")]
    pub arguments: Vec<OsString>,
    /// Lease to attach, in hexadecimal
    #[arg(long, default_value = "0")]
    pub lease: String,
    /// Print the previous key-value
    #[arg(long)]
    pub prev_kv: bool,
    /// Keep the current value
    #[arg(long)]
    pub ignore_value: bool,
    /// Keep the current lease
    #[arg(long)]
    pub ignore_lease: bool,
}

#[derive(Args, Debug, Clone, PartialEq, Default)]
pub struct Get {
    /// Key, and end of the range
    #[arg(value_name = "KEY [RANGE_END]")]
    pub arguments: Vec<OsString>,
    /// Consistency of the read: l for linearizable, s for serializable
    #[arg(long, default_value = "l")]
    pub consistency: String,
    /// Sort order: ASCEND or DESCEND
    #[arg(long, default_value = "")]
    pub order: String,
    /// Field to sort by: CREATE, KEY, MODIFY, VALUE or VERSION
    #[arg(long, default_value = "")]
    pub sort_by: String,
    /// Maximum number of results; 0 for all
    #[arg(long, default_value_t = 0)]
    pub limit: i64,
    /// All keys with this prefix
    #[arg(long)]
    pub prefix: bool,
    /// All keys greater than or equal to the given key
    #[arg(long)]
    pub from_key: bool,
    /// Revision to read at; 0 for the current one
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    pub rev: i64,
    /// Print only keys
    #[arg(long)]
    pub keys_only: bool,
    /// Print only the number of keys
    #[arg(long)]
    pub count_only: bool,
    /// Print only values
    #[arg(long)]
    pub print_value_only: bool,
    /// Omit keys with a lower create revision
    #[arg(long, default_value_t = 0)]
    pub min_create_rev: i64,
    /// Omit keys with a higher create revision
    #[arg(long, default_value_t = 0)]
    pub max_create_rev: i64,
    /// Omit keys with a lower mod revision
    #[arg(long, default_value_t = 0)]
    pub min_mod_rev: i64,
    /// Omit keys with a higher mod revision
    #[arg(long, default_value_t = 0)]
    pub max_mod_rev: i64,
    /// Stream the result in chunks, for large ranges
    #[arg(long)]
    pub stream: bool,
    /// Draw the keys as a tree; a single KEY is a prefix
    #[arg(long)]
    pub tree: bool,
}

#[derive(Args, Debug, Clone, PartialEq, Default)]
pub struct Del {
    /// Key, and end of the range
    #[arg(value_name = "KEY [RANGE_END]")]
    pub arguments: Vec<OsString>,
    /// All keys with this prefix
    #[arg(long)]
    pub prefix: bool,
    /// Print the deleted key-values
    #[arg(long)]
    pub prev_kv: bool,
    /// All keys greater than or equal to the given key
    #[arg(long)]
    pub from_key: bool,
    /// Skip the warning and the delay before deleting KEY to RANGE_END
    #[arg(long)]
    pub range: bool,
}

#[derive(Args, Debug, Clone, PartialEq, Default)]
pub struct Txn {
    /// Prompt for the comparisons, the success requests and the failure requests
    #[arg(short, long, default_value = "false", default_missing_value = "true",
        num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub interactive: bool,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Compaction {
    /// The oldest revision to keep
    #[arg(value_name = "REVISION")]
    pub arguments: Vec<String>,
    /// Wait until the compacted data is removed
    #[arg(long)]
    pub physical: bool,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Watch {
    /// Key, and end of the range
    #[arg(value_name = "KEY [RANGE_END]")]
    pub arguments: Vec<OsString>,
    /// Read commands from stdin: watch [flags] <key> [range_end], or progress
    #[arg(short, long, default_value = "false", default_missing_value = "true",
        num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub interactive: bool,
    /// All keys with this prefix
    #[arg(long)]
    pub prefix: bool,
    /// Revision to start at; 0 for new events only
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    pub rev: i64,
    /// Print the previous key-value
    #[arg(long)]
    pub prev_kv: bool,
    /// Print periodic progress notifications while there are no events
    #[arg(long)]
    pub progress_notify: bool,
    /// Command to run for each event; ETCD_WATCH_KEY and similar variables describe the event
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}
