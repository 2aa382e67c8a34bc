//! Arguments of the commands about leases.

use clap::{Args, Subcommand};

#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Lease {
    /// Grant a lease: grant <ttl>
    Grant(LeaseArguments),
    /// Revoke a lease and delete its keys: revoke <leaseID>
    Revoke(LeaseArguments),
    /// Print the remaining time of a lease: timetolive <leaseID>
    Timetolive(Timetolive),
    /// List the leases
    List,
    /// Keep a lease alive: keep-alive <leaseID>
    KeepAlive(KeepAlive),
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct LeaseArguments {
    /// The TTL in seconds for grant, or the hexadecimal lease id for revoke
    #[arg(value_name = "ARGUMENT", allow_negative_numbers = true)]
    pub arguments: Vec<String>,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Timetolive {
    /// Lease id, in hexadecimal
    #[arg(value_name = "ID")]
    pub arguments: Vec<String>,
    /// Print the attached keys as well
    #[arg(long)]
    pub keys: bool,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct KeepAlive {
    /// Lease id, in hexadecimal
    #[arg(value_name = "ID")]
    pub arguments: Vec<String>,
    /// Renew the lease once and exit
    #[arg(long)]
    pub once: bool,
}
