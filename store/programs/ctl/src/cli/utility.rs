//! Arguments of `make-mirror`, `check` and `completion`.

use std::ffi::OsString;

use clap::{ArgAction, Args, Subcommand};

#[derive(Args, Debug, Clone, PartialEq)]
pub struct MakeMirror {
    /// Endpoint of the destination cluster
    #[arg(value_name = "DESTINATION")]
    pub arguments: Vec<String>,
    /// File with the CA certificates that verify the destination
    #[arg(long)]
    pub dest_cacert: Option<String>,
    /// File with the client certificate for the destination
    #[arg(long)]
    pub dest_cert: Option<String>,
    /// If false, use TLS for a destination without a scheme
    #[arg(long, default_value = "true", default_missing_value = "true",
        num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub dest_insecure_transport: bool,
    /// File with the key of the client certificate for the destination
    #[arg(long)]
    pub dest_key: Option<String>,
    /// Password for the destination, if --dest-user has only the name
    #[arg(long, default_value = "")]
    pub dest_password: String,
    /// Prefix that replaces --prefix in the destination's keys
    #[arg(long, default_value = "")]
    pub dest_prefix: OsString,
    /// User of the destination, as name or name:password
    #[arg(long, default_value = "")]
    pub dest_user: String,
    /// Largest number of changes in one transaction
    #[arg(long, default_value_t = 128)]
    pub max_txn_ops: usize,
    /// Remove --prefix from the keys in the destination
    #[arg(long)]
    pub no_dest_prefix: bool,
    /// Mirror only keys with this prefix
    #[arg(long, default_value = "")]
    pub prefix: OsString,
    /// Mirror only changes from this revision on; with 0 or 1, copy the current keys first
    #[arg(long, default_value_t = 0)]
    pub rev: i64,
}

/// Commands that measure a cluster.
#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Check {
    /// Measure writes per second for a minute
    Perf(CheckPerf),
    /// Measure the memory that a member needs for many keys
    Datascale(CheckDatascale),
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct CheckPerf {
    /// Compact the history afterwards
    #[arg(long)]
    pub auto_compact: bool,
    /// Defragment the members afterwards
    #[arg(long)]
    pub auto_defrag: bool,
    /// Size of the load: s, m, l or xl
    #[arg(long, default_value = "s")]
    pub load: String,
    /// Prefix of the written keys, which are deleted afterwards
    #[arg(long, default_value = "/etcdctl-check-perf/")]
    pub prefix: String,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct CheckDatascale {
    /// Compact the history afterwards
    #[arg(long)]
    pub auto_compact: bool,
    /// Defragment the members afterwards
    #[arg(long)]
    pub auto_defrag: bool,
    /// Number of keys: s, m, l or xl
    #[arg(long, default_value = "s")]
    pub load: String,
    /// Prefix of the written keys, which are deleted afterwards
    #[arg(long, default_value = "/etcdctl-check-datascale/")]
    pub prefix: String,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Completion {
    /// bash, zsh, fish or powershell
    #[arg(value_name = "SHELL")]
    pub arguments: Vec<String>,
}
