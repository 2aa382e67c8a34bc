//! Arguments of the commands about locks and elections.

use std::ffi::OsString;

use clap::Args;

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Lock {
    /// Name of the lock, and a command to run while the lock is held
    #[arg(value_name = "NAME [COMMAND ARGUMENT...]")]
    pub arguments: Vec<OsString>,
    /// TTL in seconds, after which the lock is released if this program crashes or loses its
    /// connection
    #[arg(long, default_value_t = 10)]
    pub ttl: i64,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Elect {
    /// Name of the election, and the value to publish as its leader
    #[arg(value_name = "NAME [PROPOSAL]")]
    pub arguments: Vec<OsString>,
    /// Print the leader instead of campaigning
    #[arg(short, long)]
    pub listen: bool,
}
