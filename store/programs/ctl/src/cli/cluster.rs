//! Arguments of the commands about members and endpoints.

use clap::{Args, Subcommand};

#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Member {
    /// List the members
    List(MemberList),
    /// Add a member: add <name> --peer-urls=<urls>
    Add(MemberAdd),
    /// Remove a member: remove <id>
    Remove(MemberId),
    /// Change the peer URLs of a member: update <id> --peer-urls=<urls>
    Update(MemberUpdate),
    /// Promote a learner to a voting member: promote <id>
    Promote(MemberId),
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct MemberList {
    /// Consistency of the read: l for linearizable, s for serializable
    #[arg(long, default_value = "l")]
    pub consistency: String,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct MemberAdd {
    /// Name of the new member
    #[arg(value_name = "NAME")]
    pub arguments: Vec<String>,
    /// Peer URLs of the new member, separated by commas
    #[arg(long, value_delimiter = ',')]
    pub peer_urls: Vec<String>,
    /// Add the member as a learner
    #[arg(long)]
    pub learner: bool,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct MemberId {
    /// Member id, in hexadecimal
    #[arg(value_name = "ID")]
    pub arguments: Vec<String>,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct MemberUpdate {
    /// Member id, in hexadecimal
    #[arg(value_name = "ID")]
    pub arguments: Vec<String>,
    /// Peer URLs of the member, separated by commas
    #[arg(long, value_delimiter = ',')]
    pub peer_urls: Vec<String>,
}

#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Endpoint {
    /// Print whether each endpoint is healthy
    Health(Endpoints),
    /// Print the status of each endpoint
    Status(Endpoints),
    /// Print the hash of each endpoint's key space
    Hashkv(Hashkv),
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Endpoints {
    /// Use the endpoints of all members, taken from the first endpoint's member list
    #[arg(long)]
    pub cluster: bool,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Hashkv {
    /// Use the endpoints of all members, taken from the first endpoint's member list
    #[arg(long)]
    pub cluster: bool,
    /// Revision to hash at; 0 for the current one
    #[arg(long, default_value_t = 0, allow_negative_numbers = true)]
    pub rev: i64,
}
