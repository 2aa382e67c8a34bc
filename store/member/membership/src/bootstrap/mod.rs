//! Determines the identity of a starting member: from its data, from its flags, or from the cluster that it joins.
//!
//! A member with data keeps the identity in its data, whatever its flags say. A member without data bootstraps a
//! cluster with the other members in `--initial-cluster` (the founders), or joins an existing cluster.
//!
//! A voter that has lost its disk must not start with an empty log. It no longer knows how it voted and which
//! entries it acknowledged, so it could help to undo a decision of a quorum. Therefore a founder first asks the other
//! members. It may start if a quorum is founding the cluster too and no member is loading data, or if the leader confirms
//! that this member has never started.
//! A member that has lost its disk needs a copy of the leader's state (`detcd-repair`), or a new id.
//!
//! The cluster may have grown beyond its founders. So a founder also listens for calls from members that it does not
//! know, and does not found a cluster after such a call.
//!
//! These steps run before Raft and the storage are started, so they use neither.

mod ask;
mod discovery;
mod join;
mod new_cluster;

use std::time::Duration;

use detcd_config::{ClusterState, Config, InitialCluster};
use detcd_runtime::Runtime;
use detcd_tls::Dialer;

pub use self::ask::{STARTING, describe, describe_as};
pub use self::discovery::discover;
pub use self::new_cluster::confirm_new;
pub use self::new_cluster::{confirm_new_unless_called, listening_time};

pub const NO_QUORUM_ADVICE: &str = "start the other members that have data. If a majority has lost its data, \
    restore a backup, or start one intact member with --force-new-cluster";

/// Delay between two attempts to ask the other members.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The identity of a member without data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Origin {
    pub cluster_id: u64,
    pub member_id: u64,
    /// The founding members; `None` for a joining member.
    pub founders: Option<InitialCluster>,
}

/// Why a member without data cannot start.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    /// The flags are inconsistent.
    #[error("{0}")]
    Flags(String),
    #[error("discovery: {0}")]
    Discovery(String),
    /// None of the other members answered in time as the leader, so the current member list is unknown.
    #[error("cannot fetch cluster info from peer urls: {0}")]
    NobodyAnswers(String),
    /// The flags do not match the members of the cluster.
    #[error("error validating peerURLs {members}: {problem}")]
    Unlike { members: String, problem: String },
    /// The cluster knows that this member has started before, but the member has no data.
    #[error(
        "member {member:x} has already been bootstrapped, and its data is gone: a member that has lost \
         its disk must not vote; remove it from the cluster and add it anew"
    )]
    AlreadyBootstrapped { member: u64 },
    /// The cluster has removed this member.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
}

/// Determines the identity of a member without data.
pub async fn without_data<R: Runtime>(
    config: &Config,
    dialer: &Dialer,
) -> Result<Origin, BootstrapError> {
    Ok(without_data_in_term::<R>(config, dialer).await?.0)
}

/// Like [`without_data`], but also returns the term in which a joining member must not vote; 0 if there is none.
pub async fn without_data_in_term<R: Runtime>(
    config: &Config,
    dialer: &Dialer,
) -> Result<(Origin, u64), BootstrapError> {
    let flags = config.cluster().map_err(BootstrapError::Flags)?;
    match config.initial_cluster_state {
        ClusterState::New => {
            let checked = config.check_advertised_peer_urls::<R>(dialer.network()).await;
            checked.map_err(BootstrapError::Flags)?;
            let (cluster_id, member_id) = (flags.id, flags.local);
            Ok((Origin { cluster_id, member_id, founders: Some(flags) }, 0))
        }
        ClusterState::Existing => join::join::<R>(config, &flags, dialer).await,
    }
}

/// The peer URLs of each other member in `--initial-cluster`.
fn others(flags: &InitialCluster) -> Vec<Vec<String>> {
    let others = flags.members.values().filter(|member| member.id != flags.local);
    others.map(|member| member.peer_urls.clone()).collect()
}

/// Timeout for a response from one URL.
fn patience(config: &Config) -> Duration {
    2 * config.election_timeout()
}
