//! Updates the cluster version and the data format, and handles downgrades.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::peer;
use detcd_config::version;
use detcd_machine::{ClusterCommand, Command, Rejection, Requester, Version};
use detcd_membership::bootstrap;
use detcd_runtime::{Disk, Runtime};
use detcd_storage::Format;
use detcd_tls::Dialer;

use crate::{RangeError, Replica};

/// Interval between checks of the cluster version.
const INTERVAL: Duration = Duration::from_secs(4);
/// Format 3 has the database of format 2, and no suffix in the names of the log's files.
pub(crate) const NEWEST_FORMAT: u32 = 3;

/// The cluster version and the data format.
#[derive(Debug, Clone, Copy)]
pub struct Versions<'a, R: Runtime> {
    replica: &'a Replica<R>,
}

impl<R: Runtime> Replica<R> {
    pub fn versions(&self) -> Versions<'_, R> {
        Versions { replica: self }
    }
}

impl<R: Runtime> Versions<'_, R> {
    /// The cluster version known to this member.
    pub fn cluster_version(self) -> Option<Version> {
        self.replica.inner.state.with_machine(|machine| machine.cluster_version())
    }

    /// The target version of the downgrade in progress, if any.
    pub fn downgrade_target(self) -> Option<Version> {
        self.replica.inner.state.with_machine(|machine| machine.downgrade())
    }

    /// Checks whether a downgrade to `target` is allowed, and returns the cluster version.
    pub async fn validate_downgrade(self, target: Version) -> Result<Version, RangeError> {
        self.replica.read_barrier().await?;
        Ok(self.replica.inner.state.with_machine(|machine| machine.check_downgrade(target))?)
    }

    /// Starts or cancels a downgrade and returns the cluster version.
    pub async fn change_downgrade(
        self,
        by: Requester,
        command: ClusterCommand,
    ) -> Result<Version, RangeError> {
        let answer = self.replica.propose(by, Command::Cluster(command)).await?;
        answer.outcome?;
        Ok(self.cluster_version().ok_or(Rejection::ClusterVersionUnavailable)?)
    }

    /// Updates the cluster version while this member is leader, and this member's data format in any role.
    pub async fn keep_version(self, dialer: &Dialer) {
        let mut obstacle = None;
        loop {
            let known = self.cluster_version();
            let leads = self.replica.leadership().leader() == Some(self.replica.member_id());
            if leads
                && let Some(version) = self.version_that_is_right(dialer).await
                && known != Some(version)
            {
                let command = Command::Cluster(ClusterCommand::SetVersion(version));
                if let Err(error) = self.replica.propose(Requester::Member, command).await {
                    tracing::debug!(%error, "failed to set the cluster version");
                }
            }
            if let Err(reason) = self.raise_format(dialer).await
                && obstacle.replace(reason.clone()).as_ref() != Some(&reason)
            {
                tracing::warn!(reason, "the data format stays 1");
            }
            // A new cluster needs its first version quickly, so the leader checks more often until there is one.
            let pause = if self.cluster_version().is_none() { INTERVAL / 80 } else { INTERVAL };
            R::sleep(pause).await;
        }
    }

    /// The desired cluster version: the downgrade target, or else the lowest version of all members. Returns `None` if
    /// a member is unreachable. While the cluster has no version yet, unreachable members are skipped instead.
    async fn version_that_is_right(self, dialer: &Dialer) -> Option<Version> {
        if let Some(target) = self.downgrade_target() {
            return Some(target);
        }
        let mut lowest: Version = version::ETCD_COMPATIBLE_VERSION.parse().ok()?;
        let is_known = self.cluster_version().is_some();
        for urls in self.other_peer_urls() {
            let reply = self.ask(dialer, &urls).await;
            match reply.and_then(|reply| reply.version.parse().ok()) {
                Some(version) => lowest = lowest.min(version),
                None if is_known => return None,
                None => {}
            }
        }
        Some(lowest)
    }

    /// Ends data format 1 when all members know format 2. Until then, an earlier release can open the directory.
    async fn raise_format(self, dialer: &Dialer) -> Result<(), String> {
        let storage = self.replica.inner.state.storage();
        if storage.format() != Format::Redb || self.replica.cluster().members().is_empty() {
            return Ok(());
        }
        self.confirm_format(Format::Segments as u32, dialer).await?;
        storage.set_format(Format::Segments).await.map_err(|error| error.to_string())?;
        tracing::info!("raised the data format to 2");
        Ok(())
    }

    /// Ends data format 2 when all members know format 3.
    pub async fn drop_log_suffix(self, disk: Arc<dyn Disk>, dialer: &Dialer) {
        while self.replica.inner.state.storage().format() == Format::Redb
            || self.replica.cluster().members().is_empty()
        {
            R::sleep(self.replica.heartbeat()).await;
        }
        let mut obstacle = None;
        loop {
            let disk = disk.clone();
            let raising = async {
                self.confirm_format(NEWEST_FORMAT, dialer).await?;
                R::blocking(move || disk.set_log_suffix(false)).await.map_err(|it| it.to_string())
            };
            let Err(reason) = raising.await else { break };
            if obstacle.replace(reason.clone()).as_ref() != Some(&reason) {
                tracing::warn!(reason, "the data format stays 2");
            }
            R::sleep(INTERVAL).await;
        }
        tracing::info!("raised the data format to 3");
    }

    /// Fails while the operator may want to go back to a release without `format`.
    async fn confirm_format(self, format: u32, dialer: &Dialer) -> Result<(), String> {
        let members = self.replica.cluster().members();
        if self.downgrade_target().is_some() {
            return Err("a downgrade is in progress".into());
        }
        // A member that lags may not know all members yet.
        let is_known = |other: &peer::MemberDescription| members.iter().any(|it| it.id == other.id);
        let is_ready = |reply: peer::DescribeReply| {
            reply.data_format >= format && reply.members.iter().all(is_known)
        };
        for urls in self.other_peer_urls() {
            if !self.ask(dialer, &urls).await.is_some_and(is_ready) {
                let urls = urls.join(",");
                return Err(format!("the member at {urls} has not confirmed format {format}"));
            }
        }
        Ok(())
    }

    fn other_peer_urls(self) -> Vec<Vec<String>> {
        let others = self
            .replica
            .cluster()
            .members()
            .into_iter()
            .filter(|member| member.id != self.replica.member_id());
        others.map(|member| member.peer_urls).collect()
    }

    /// `None` if no member of this cluster answers at `urls`.
    async fn ask(self, dialer: &Dialer, urls: &[String]) -> Option<peer::DescribeReply> {
        let request =
            peer::DescribeRequest { sender: self.replica.member_id(), linearizable: false };
        let patience = self.replica.config().election_timeout();
        let reply = bootstrap::describe::<R>(dialer, urls, &request, patience).await;
        reply.ok().filter(|reply| reply.cluster_id == self.replica.inner.peers.cluster_id())
    }
}
