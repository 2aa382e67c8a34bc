//! The process of a member, which does what the daemon does around a node.

use std::sync::Arc;

use detcd_audit::Filter;
use detcd_node::config::Config;
use detcd_node::node::{self, Ending, Environment, Node, StartError};
use detcd_node::stop::Stop;
use futures_util::future::BoxFuture;
use openraft_rt::{AsyncRuntime, Select2};

use super::audit::{Audit, AuditDisk};
use super::membership::{SUPERVISION_PAUSE, Settings};
use super::running_members::{Access, Live};
use super::{Cluster, DiscoveryService, Observed, tls};
use crate::disk::SimDisk;
use crate::process::Surroundings;
use crate::runtime::SimRuntime;

/// Starts a member. This function is not generic, so its callers do not compile the member's code again.
pub fn start_node(
    config: Config,
    environment: Environment,
) -> BoxFuture<'static, Result<Node<SimRuntime>, StartError>> {
    node::start(config, environment)
}

impl Cluster {
    /// Starts the process of a member. It runs until the member fails, is removed or is killed.
    pub(super) fn start(&self, member: usize, settings: Settings) {
        let host = self.host(member);
        tls::install_certificates(&host);
        self.observed.started(member);
        let audit = self.audit.clone();
        let process = Process {
            member,
            settings,
            disk: host.disk().clone(),
            observed: self.observed.clone(),
            live: self.live.clone(),
            discovery: self.discovery.clone(),
            audit: audit.map(|filter| (self.audit_disks.of(&self.world, member), filter)),
        };
        host.start(move |around| process.clone().run(around));
    }
}

#[derive(Clone)]
struct Process {
    member: usize,
    settings: Settings,
    disk: SimDisk,
    observed: Observed,
    live: Live,
    discovery: Option<DiscoveryService>,
    audit: Option<(AuditDisk, Filter)>,
}

impl Process {
    async fn run(self, around: Surroundings) {
        let Self { member, ref settings, ref observed, .. } = self;
        if let Some(service) = &self.discovery {
            service.prepared().await;
        }
        let mut audit = match &self.audit {
            Some((disk, filter)) => Some(disk.open(filter.clone()).await),
            None => None,
        };
        loop {
            let (around, observer) = (around.clone(), observed.observer(member, self.disk.clone()));
            let environment = Environment {
                network: Arc::new(around.network),
                disk: Arc::new(around.disk),
                observer: audit.as_ref().map_or(observer.clone(), |audit| audit.observer(observer)),
            };
            match start_node(settings.now(), environment).await {
                Ok(node) => self.serve(node, audit.take()).await,
                Err(error) if settings.is_worth_another_start(&error) => {
                    SimRuntime::sleep(SUPERVISION_PAUSE).await;
                    continue;
                }
                Err(error) if error.is_removal() => observed.removed(member),
                Err(error) => observed.failed(member, &error.to_string()),
            }
            break;
        }
        observed.ended(member);
    }

    async fn serve(&self, node: Node<SimRuntime>, audit: Option<Audit>) {
        let (window, reloader, terminate) = (node.window(), node.reloader(), Stop::default());
        let settings = self.settings.clone();
        let access = Access { window, reloader, settings, terminate: terminate.clone() };
        let _lit = self.live.shine(self.member, access);
        match SimRuntime::select2(Box::pin(node.ended()), Box::pin(terminate.stopped())).await {
            Select2::First(Ending::Failed(reason)) => {
                return self.observed.failed(self.member, &reason);
            }
            Select2::First(Ending::Removed) => self.observed.removed(self.member),
            Select2::Second(()) => {}
        }
        node.stop().await;
        if let Some(audit) = audit {
            audit.close().await;
        }
    }
}
