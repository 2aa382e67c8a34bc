//! Arguments of the maintenance commands: `snapshot`, `alarm`, `defrag`, `move-leader` and
//! `downgrade`.

use clap::{Args, Subcommand};

use crate::offline::cli::Restore;

#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Snapshot {
    /// Save a snapshot of a member to a file: save <filename>
    Save(Save),
    /// Print the status of a snapshot file: status <filename>
    Status {
        /// Path of the snapshot file
        #[arg(value_name = "FILENAME")]
        arguments: Vec<String>,
    },
    /// Restore a data directory from a snapshot file: restore <filename>
    Restore(Restore),
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Save {
    /// Path of the snapshot file
    #[arg(value_name = "FILENAME")]
    pub arguments: Vec<String>,
}

/// Commands about alarms.
#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Alarm {
    /// List the active alarms
    List,
    /// Disarm all alarms
    Disarm,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct Defrag {
    /// Use the endpoints of all members, taken from the first endpoint's member list
    #[arg(long)]
    pub cluster: bool,
}

#[derive(Args, Debug, Clone, PartialEq)]
pub struct MoveLeader {
    /// The id of the next leader, in hexadecimal
    #[arg(value_name = "ID")]
    pub arguments: Vec<String>,
}

/// Commands about downgrades.
#[derive(Subcommand, Debug, Clone, PartialEq)]
pub enum Downgrade {
    /// Check whether a downgrade is possible: validate <version>
    Validate(DowngradeTarget),
    /// Begin a downgrade: enable <version>
    Enable(DowngradeTarget),
    /// Cancel the downgrade
    Cancel,
}

/// The target version of `downgrade validate` and `downgrade enable`.
#[derive(Args, Debug, Clone, PartialEq)]
pub struct DowngradeTarget {
    /// The version, such as 3.6
    #[arg(value_name = "TARGET_VERSION")]
    pub arguments: Vec<String>,
}
