//! The requests of each case, and the checks of their results.

mod failover;
mod kubernetes;
pub(super) mod large_store;
pub(super) mod requests;
mod watchers;

use crate::cases::Small;
use crate::failure::Result;
use crate::flags::CompareFlags;
use crate::metric::Sample;
use crate::process::Servers;

impl Small {
    /// Whether a round would distort the next round on the same cluster. A server reuses the memory of earlier
    /// watchers, and a failover leaves a member dead.
    pub(super) fn needs_new_cluster(self) -> bool {
        matches!(self, Self::IdleOnOneStream | Self::IdleOnOwnStreams | Self::Failover)
    }

    /// Writes the data that all rounds on a new cluster read.
    pub(super) async fn prepare(self, servers: &Servers, flags: &CompareFlags) -> Result<()> {
        match self {
            Self::Requests(requests) => requests.prepare(servers, flags).await,
            Self::CatchUp => watchers::write_history(servers, flags).await,
            _ => Ok(()),
        }
    }

    pub(super) async fn run(
        self,
        servers: &mut Servers,
        flags: &CompareFlags,
        round: u64,
    ) -> Result<Sample> {
        match self {
            Self::Requests(requests) => requests.run(servers, flags, round).await,
            Self::Kubernetes => kubernetes::run(servers, flags, round).await,
            Self::FanOut => watchers::fan_out(servers, flags).await,
            Self::CatchUp => watchers::catch_up(servers, flags).await,
            Self::IdleOnOneStream => watchers::idle(servers, 1, flags.scaled(10_000)).await,
            Self::IdleOnOwnStreams => watchers::idle(servers, flags.scaled(10_000), 1).await,
            Self::Failover => failover::run(servers, flags).await,
        }
    }
}
