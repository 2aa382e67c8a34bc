//! A cluster whose members a test suite starts and stops.

use std::sync::Arc;

use client_faults::Injector;
use detcd_node::config::{ClusterState, Config};
use futures_util::future::select_ok;

use super::member::Member;
use super::network::PeerNetwork;
use super::process::Process;
use super::{Cluster, READY_ATTEMPTS};
use crate::{Result, lock};

/// Maximum number of servers in a cluster. Removed members and failed joins count too.
const NUMBERS_MAX: usize = 200;

impl Cluster {
    pub(crate) async fn switched_off(
        founders: Vec<Config>,
        injector: Injector,
    ) -> Result<Arc<Self>> {
        let network = PeerNetwork::default();
        let member = |(number, config)| Member::switched_off(number, config, &network, &injector);
        Self::boot_new((1..).zip(founders).map(member).collect(), network, injector).await
    }

    /// Returns the number of a new member with an empty disk. It joins when it is switched on.
    pub(crate) fn add(&self, config: Config) -> Result<usize> {
        let mut members = lock(&self.members);
        let number = members.len() + 1;
        if number > NUMBERS_MAX {
            return Err(format!("at most {NUMBERS_MAX} servers can found or join a cluster").into());
        }
        let config = Config { initial_cluster_state: ClusterState::Existing, ..config };
        members.push(Arc::new(Member::switched_off(number, config, &self.network, &self.injector)));
        Ok(number)
    }

    /// `configure` applies the suite's flags.
    pub(crate) async fn switch_on(
        &self,
        number: usize,
        configure: impl FnOnce(&mut Config) -> Result,
    ) -> Result {
        let (member, turn) = (self.member(number), self.lifecycle.lock().await);
        let mut config = member.config.clone();
        configure(&mut config)?;
        if lock(&member.serving).is_some() {
            return Err("another process uses this --data-dir".into());
        }
        *lock(&member.serving) = Some(config);
        // A join may have to wait for the restart that ends a fault.
        let _turn = (!member.has_yet_to_join()).then_some(turn);
        member.try_start().await.inspect_err(|_| *lock(&member.serving) = None).map(drop)
    }

    /// Kills a member. Returns whether it was the last one.
    pub(crate) async fn switch_off(&self, number: usize) -> bool {
        let (member, _turn) = (self.member(number), self.lifecycle.lock().await);
        *lock(&member.served) = lock(&member.serving).take();
        member.kill().await;
        self.is_switched_off()
    }

    /// Returns when the member has stopped because the cluster has removed it.
    pub(crate) async fn removal(&self, number: usize) {
        self.member(number).reporter.removed.stopped().await;
    }

    /// Starts the members that the suite has stopped, and returns a URL at which one of them serves the latest data.
    pub(crate) async fn reopen(&self) -> Result<String> {
        for number in self.numbers() {
            let member = self.member(number);
            let served = lock(&member.served).take().unwrap_or_else(|| member.config.clone());
            // The suite may have given its ports to other servers. A member that runs refuses to start.
            let elsewhere = |config: &mut Config| {
                let listen_client_urls = vec!["http://127.0.0.1:0".to_owned()];
                *config = Config { listen_client_urls, ..served };
                Ok(())
            };
            _ = self.switch_on(number, elsewhere).await;
        }
        let caught_up = |process: Arc<Process>| {
            Box::pin(
                async move { process.node.replica().read_barrier().await.map(|_| process.clone()) },
            )
        };
        for _ in 0..READY_ATTEMPTS {
            let processes = self.processes();
            if !processes.is_empty()
                && let Ok((process, _)) = select_ok(processes.into_iter().map(caught_up)).await
            {
                return process.open_plain_port().await;
            }
        }
        Err("a cluster that the command has started has no leader for --check".into())
    }

    pub(crate) fn has_yet_to_join(&self, number: usize) -> bool {
        self.member(number).has_yet_to_join()
    }

    /// Whether a member that is switched on has this URL.
    pub(crate) fn has_peer_url(&self, url: &String) -> bool {
        let has_url = |config: &Config| config.listen_peer_urls.contains(url);
        self.members().iter().any(|member| lock(&member.serving).as_ref().is_some_and(has_url))
    }

    pub(crate) fn is_switched_off(&self) -> bool {
        self.members().iter().all(|member| lock(&member.serving).is_none())
    }

    pub(crate) fn lacks_member(&self) -> bool {
        let is_off = |it: &Member| lock(&it.serving).is_none() && !it.reporter.removed.is_stopped();
        self.members().iter().any(|member| is_off(member))
    }
}
