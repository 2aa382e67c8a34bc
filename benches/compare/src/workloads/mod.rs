//! The requests of each case, and the checks of their results.

mod failover;
mod kubernetes;
pub(super) mod large_store;
mod lease_expiry;
pub(super) mod leases;
mod new_member;
pub(super) mod production;
pub(super) mod requests;
mod sweep;
mod watchers;

use self::production::Production;
use crate::cases::Small;
use crate::certificates::rs256_flag;
use crate::failure::Result;
use crate::flags::CompareFlags;
use crate::metric::Sample;
use crate::process::{Program, Servers};
use crate::startup;
use crate::users::CHEAP_PASSWORDS_FLAG;

impl Small {
    /// Whether a round would distort the next round on the same cluster. A server reuses the memory of earlier
    /// watchers, and a failover leaves a member dead.
    pub(super) fn needs_new_cluster(self) -> bool {
        match self {
            Self::Production(production) => production != Production::RandomReads,
            Self::IdleOnOneStream | Self::IdleOnOwnStreams | Self::Failover | Self::Sweep(_) => {
                true
            }
            _ => false,
        }
    }

    pub(super) async fn start(
        self,
        program: &Program,
        members: usize,
        flags: &CompareFlags,
    ) -> Result<Servers> {
        if let Self::Sweep(call) = self {
            return sweep::plan(call, flags).start(program, &flags.folder).await;
        }
        let servers = Servers::new(program, members, &flags.folder)?;
        let servers = match self {
            Self::Production(Production::Connections) => servers.with_mutual_tls()?,
            Self::Production(Production::TokenReads) => {
                let tokens = rs256_flag(servers.folder())?;
                servers.with_flag(&tokens).with_flag(CHEAP_PASSWORDS_FLAG)
            }
            Self::Production(Production::NewMember) => {
                new_member::FLAGS.into_iter().fold(servers, Servers::with_flag)
            }
            _ => servers,
        };
        startup::start(servers).await
    }

    /// Writes the data that all rounds on a new cluster read.
    pub(super) async fn prepare(self, servers: &Servers, flags: &CompareFlags) -> Result<()> {
        match self {
            Self::Requests(requests) => requests.prepare(servers, flags).await,
            Self::CatchUp => watchers::write_history(servers, flags).await,
            Self::Production(production) => production.prepare(servers, flags).await,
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
            Self::Production(production) => production.run(servers, flags, round).await,
            Self::Sweep(call) => sweep::run(call, servers, flags).await,
            Self::Kubernetes => kubernetes::run(servers, flags, round).await,
            Self::FanOut => watchers::fan_out(servers, flags).await,
            Self::CatchUp => watchers::catch_up(servers, flags).await,
            Self::IdleOnOneStream => watchers::idle(servers, 1, flags.scaled(10_000)).await,
            Self::IdleOnOwnStreams => watchers::idle(servers, flags.scaled(10_000), 1).await,
            Self::Failover => failover::run(servers, flags).await,
        }
    }
}
