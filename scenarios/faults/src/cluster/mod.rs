//! A cluster of real members in this process.

mod disk;
mod faults;
mod links;
mod member;
mod network;
mod observer;
mod process;
mod restore;
mod security;
mod selection;

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client_faults::{Injector, Upstream};
use detcd_api::Error;
use detcd_node::config::{Config, TlsOptions};
use detcd_node::stop::Stop;
use futures_util::future::{join_all, try_join_all};
use reports::Tone;
use tonic::Status;

use self::links::Links;
use self::member::Member;
use self::network::PeerNetwork;
use self::process::Process;
use self::restore::Backup;
use crate::cli::Setup;
use crate::{Result, Variables, lock};

/// On a busy machine, the first election may take longer than a request.
const READY_ATTEMPTS: usize = 10;

pub(crate) struct Cluster {
    members: Vec<Member>,
    links: Links,
    injector: Injector,
    /// Keeps kills, restarts and restores apart.
    lifecycle: tokio::sync::Mutex<()>,
    /// Ends the current cuts.
    healed: Mutex<Stop>,
    snapshot: Mutex<Option<Arc<[u8]>>>,
}

impl Cluster {
    /// Returns when every member serves. The variables tell a client how to connect.
    pub(crate) async fn start(
        setup: &Setup,
        injector: Injector,
        folder: &Path,
    ) -> Result<(Arc<Self>, Variables)> {
        let (network, mut variables) = (PeerNetwork::default(), Variables::new());
        let tls = match setup.tls {
            true => security::certify(folder, setup.client_cert_auth, &mut variables)?,
            false => TlsOptions::default(),
        };
        let member = |number| {
            let port = setup.port.map_or(0, |first| first + number as u16 - 1);
            Member::switched_off(number, setup.members, &network, &injector).at_port(port, &tls)
        };
        let members = (1..=setup.members).map(member).collect::<Result<_>>()?;
        let cluster = Self::boot_new(members, network, injector).await?;
        cluster.catch_up().await?;
        if setup.auth {
            security::enable_auth(&cluster.admin(), &mut variables).await?;
            cluster.catch_up().await?;
        }
        let endpoints = cluster.endpoints().join(",");
        variables.extend([("ETCD_ENDPOINTS", endpoints.clone()), ("ETCDCTL_ENDPOINTS", endpoints)]);
        Ok((cluster, variables))
    }

    /// A cluster whose members a test suite starts.
    pub(crate) async fn switched_off(size: usize, injector: Injector) -> Result<Arc<Self>> {
        let network = PeerNetwork::default();
        let members = (1..=size).map(|it| Member::switched_off(it, size, &network, &injector));
        Self::boot_new(members.collect(), network, injector).await
    }

    async fn boot_new(
        members: Vec<Member>,
        network: PeerNetwork,
        injector: Injector,
    ) -> Result<Arc<Self>> {
        let (lifecycle, healed, snapshot) = Default::default();
        let cluster = Self { members, links: network.links, injector, lifecycle, healed, snapshot };
        cluster.boot(None).await?;
        Ok(Arc::new(cluster))
    }

    /// Waits until every member has applied all entries.
    async fn catch_up(&self) -> Result {
        for process in self.processes() {
            let mut attempts = 1;
            while process.node.replica().read_barrier().await.is_err() {
                if attempts == READY_ATTEMPTS {
                    return Err("the cluster has no leader".into());
                }
                attempts += 1;
            }
        }
        Ok(())
    }

    /// Starts a member for a test suite. `configure` applies the suite's flags.
    pub(crate) async fn switch_on(
        &self,
        number: usize,
        configure: impl FnOnce(&mut Config) -> Result,
    ) -> Result {
        let (member, _turn) = (self.member(number), self.lifecycle.lock().await);
        let mut config = member.config.clone();
        configure(&mut config)?;
        // The member's peer URL exists only in memory, and `initial_cluster` must name it.
        config.initial_cluster = config
            .initial_cluster
            .replace(&format!("{}=", member.config.name), &format!("{}=", config.name));
        if lock(&member.serving).is_some() {
            return Err("another process uses this --data-dir".into());
        }
        *lock(&member.serving) = Some(config);
        member.try_start().await.inspect_err(|_| *lock(&member.serving) = None).map(drop)
    }

    /// Kills a member for a test suite. Returns whether it was the last one.
    pub(crate) async fn switch_off(&self, number: usize) -> bool {
        let (member, _turn) = (self.member(number), self.lifecycle.lock().await);
        *lock(&member.serving) = None;
        member.kill().await;
        self.is_switched_off()
    }

    pub(crate) fn is_switched_off(&self) -> bool {
        self.members.iter().all(|member| lock(&member.serving).is_none())
    }

    pub(crate) fn lacks_member(&self) -> bool {
        self.members.iter().any(|member| lock(&member.serving).is_none())
    }

    pub(crate) fn injector(&self) -> &Injector {
        &self.injector
    }

    pub(crate) fn size(&self) -> usize {
        self.members.len()
    }

    async fn boot(&self, backup: Option<Backup<'_>>) -> Result {
        let configs: Vec<_> = self.members.iter().map(|member| &member.config).collect();
        for (member, disk) in self.members.iter().zip(restore::disks(&configs, backup).await?) {
            *lock(&member.disk) = disk;
        }
        try_join_all(self.members.iter().map(Member::start)).await?;
        if let Some(process) = self.processes().first() {
            process.node.campaign().await;
        }
        Ok(())
    }

    pub(crate) async fn stop(&self) {
        join_all(self.members.iter().map(Member::kill)).await;
    }

    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.members.iter().flat_map(|it| it.config.advertise_client_urls.clone()).collect()
    }

    /// Sends calls as root to the leader, or else to any member that runs.
    pub(crate) fn admin(self: &Arc<Self>) -> Upstream {
        let cluster = self.clone();
        Upstream::from_fn(move |request| {
            let leader = cluster.leader().and_then(|number| cluster.member(number).process());
            let process = leader.into_iter().chain(cluster.processes()).find(|it| !it.is_paused());
            Box::pin(async move {
                match process {
                    Some(process) => process.call_as_root(request).await,
                    None => Status::from(Error::Stopped).into_http(),
                }
            })
        })
    }

    /// The running member that leads the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let term_if_leader = |number| {
            let process = self.member(number).process()?;
            let (status, id) =
                (process.node.replica().status(), process.node.replica().member_id());
            (status.leader == id).then_some((status.raft_term, number))
        };
        self.numbers().filter_map(term_if_leader).max().map(|(_, number)| number)
    }

    /// For each member, its roles and the times at which they began.
    pub(crate) fn roles(&self) -> Vec<Vec<(Duration, Tone)>> {
        self.members.iter().map(|it| lock(&it.reporter.roles).clone().into()).collect()
    }

    /// Why a member has stopped by itself.
    pub(crate) fn failure(&self) -> Option<&String> {
        self.members.iter().find_map(|member| member.reporter.failure.get())
    }

    fn numbers(&self) -> impl Iterator<Item = usize> + use<> {
        1..=self.members.len()
    }

    fn member(&self, number: usize) -> &Member {
        &self.members[number - 1]
    }

    fn processes(&self) -> Vec<Arc<Process>> {
        self.members.iter().filter_map(Member::process).collect()
    }
}
