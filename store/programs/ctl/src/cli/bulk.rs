//! Arguments of `diff`, `export` and `import`.

use std::ffi::OsString;

use clap::Args;

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Diff {
    /// Compare only keys with this prefix
    #[arg(value_name = "[PREFIX]")]
    pub arguments: Vec<OsString>,
    /// Exit with code 10 if there are differences
    #[arg(long)]
    pub exit_code: bool,
    /// Revision of the old side; 0 for the current one
    #[arg(long, default_value_t = 0)]
    pub from_rev: i64,
    /// Print no values
    #[arg(long)]
    pub keys_only: bool,
    /// File with the CA certificates that verify the other cluster
    #[arg(long)]
    pub to_cacert: Option<String>,
    /// File with the client certificate for the other cluster
    #[arg(long)]
    pub to_cert: Option<String>,
    /// Endpoints of another cluster, which is the new side
    #[arg(long, value_delimiter = ',')]
    pub to_endpoints: Vec<String>,
    /// File with the key of the client certificate for the other cluster
    #[arg(long)]
    pub to_key: Option<String>,
    /// Prefix that replaces PREFIX on the new side
    #[arg(long)]
    pub to_prefix: Option<OsString>,
    /// Revision of the new side; 0 for the current one
    #[arg(long, default_value_t = 0)]
    pub to_rev: i64,
    /// User of the other cluster, as name or name:password
    #[arg(long)]
    pub to_user: Option<String>,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Export {
    /// Export only keys with this prefix
    #[arg(value_name = "[PREFIX]")]
    pub arguments: Vec<OsString>,
    /// File format: yaml or jsonl (default: yaml, or jsonl with -w json)
    #[arg(long)]
    pub format: Option<String>,
    /// Include keys that have a lease
    #[arg(long)]
    pub leased: bool,
    /// Revision to read at; 0 for the current one
    #[arg(long, default_value_t = 0)]
    pub rev: i64,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Import {
    /// The file or -, and a prefix that all its keys must have
    #[arg(value_name = "FILE [PREFIX]")]
    pub arguments: Vec<OsString>,
    /// Print the changes with their values, and write nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Exit with code 10 if there are changes
    #[arg(long)]
    pub exit_code: bool,
    /// File format: yaml or jsonl (default: detected from the content)
    #[arg(long)]
    pub format: Option<String>,
    /// Print no values in a dry run
    #[arg(long)]
    pub keys_only: bool,
    /// Largest number of changes in one transaction
    #[arg(long, default_value_t = 128)]
    pub max_txn_ops: usize,
    /// Delete the keys under PREFIX that are not in the file and have no lease
    #[arg(long)]
    pub prune: bool,
}
