//! A cluster of real members in this process.

mod client_port;
mod disk;
mod faults;
mod links;
mod member;
mod network;
mod observer;
mod owners;
mod process;
mod restore;
mod security;
mod selection;
mod suite;

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use client_faults::{Injector, Upstream};
use detcd_api::Error;
use detcd_node::config::TlsOptions;
use detcd_node::stop::Stop;
use futures_util::future::{join_all, try_join_all};
use reports::Tone;
use tonic::Status;

use self::member::Member;
pub(crate) use self::member::configs;
use self::network::PeerNetwork;
use self::process::Process;
use self::restore::Backup;
pub(crate) use self::security::certify_peers;
use crate::cli::Setup;
use crate::{Result, Variables, lock};

/// On a busy machine, the first election may take longer than a request.
const READY_ATTEMPTS: usize = 10;

pub(crate) struct Cluster {
    /// A member keeps its place after its removal, because its number must stay valid.
    members: Mutex<Vec<Arc<Member>>>,
    network: PeerNetwork,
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
        let peer = |it| (format!("member-{it}"), vec![format!("http://127.0.1.{it}:2380")]);
        let member = |(number, config)| {
            let port = setup.port.map_or(0, |first| first + number as u16 - 1);
            Member::switched_off(number, config, &network, &injector).at_port(port, &tls)
        };
        let members = (1..).zip(configs(&(1..=setup.members).map(peer).collect()));
        let members = members.map(member).collect::<Result<_>>()?;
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

    async fn boot_new(
        members: Vec<Member>,
        network: PeerNetwork,
        injector: Injector,
    ) -> Result<Arc<Self>> {
        let (lifecycle, healed, snapshot) = Default::default();
        let members = Mutex::new(members.into_iter().map(Arc::new).collect());
        let cluster = Self { members, network, injector, lifecycle, healed, snapshot };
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

    pub(crate) fn injector(&self) -> &Injector {
        &self.injector
    }

    pub(crate) fn size(&self) -> usize {
        lock(&self.members).len()
    }

    async fn boot(&self, backup: Option<Backup<'_>>) -> Result {
        let members = self.members();
        let configs: Vec<_> = members.iter().map(|member| &member.config).collect();
        for (member, disk) in members.iter().zip(restore::disks(&configs, backup).await?) {
            *lock(&member.disk) = disk;
        }
        try_join_all(members.iter().map(|it| it.start())).await?;
        if let Some(process) = self.processes().first() {
            process.node.campaign().await;
        }
        Ok(())
    }

    pub(crate) async fn stop(&self) {
        join_all(self.members().iter().map(|it| it.kill())).await;
    }

    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.members().iter().flat_map(|it| it.config.advertise_client_urls.clone()).collect()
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
        self.members().iter().map(|it| lock(&it.reporter.roles).clone().into()).collect()
    }

    /// Why a member has stopped by itself.
    pub(crate) fn failure(&self) -> Option<String> {
        self.members().iter().find_map(|member| member.reporter.failure.get().cloned())
    }

    /// The members that have founded or joined the cluster, and were not removed.
    fn numbers(&self) -> impl Iterator<Item = usize> + use<> {
        (1..).zip(self.members()).filter(|(_, it)| it.is_in_cluster()).map(|(number, _)| number)
    }

    fn member(&self, number: usize) -> Arc<Member> {
        lock(&self.members)[number - 1].clone()
    }

    fn members(&self) -> Vec<Arc<Member>> {
        lock(&self.members).clone()
    }

    fn processes(&self) -> Vec<Arc<Process>> {
        self.members().iter().filter_map(|it| it.process()).collect()
    }
}
