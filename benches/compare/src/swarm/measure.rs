//! Runs a plan on one server.

use std::path::Path;
use std::time::Duration;

use super::data::Data;
use super::operation::{Client, Shared, is_leader};
use super::plan::{Plan, Target, Tokens};
use super::watches::Deliveries;
use crate::certificates::rs256_flag;
use crate::connection::Connection;
use crate::failure::Result;
use crate::generator::generate_for;
use crate::meter::{Meter, wait_for_commit};
use crate::metric::Sample;
use crate::process::{Program, Servers};
use crate::startup;
use crate::users::{CHEAP_PASSWORDS_FLAG, ROOT, USER, enable_auth, log_in_on};

/// A measurement ends after both the operations and the time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Length {
    pub operations: u64,
    pub time: Duration,
    /// Operations per second, for an open loop.
    pub rate: Option<u32>,
    /// Whether the costs include the database commits of the operations, and none of the load.
    pub waits_for_commits: bool,
}

impl Plan {
    pub(crate) async fn start(&self, program: &Program, folder: &Path) -> Result<Servers> {
        let mut servers =
            Servers::new(program, self.members, folder)?.with_flag(CHEAP_PASSWORDS_FLAG);
        if self.has_tls {
            servers = servers.with_mutual_tls()?;
        }
        if self.tokens == Some(Tokens::Signed) {
            let flag = rs256_flag(servers.folder())?;
            servers = servers.with_flag(&flag);
        }
        startup::start(servers).await
    }

    /// Loads the store and runs the workload. Returns the sample and the number of completed operations.
    pub(crate) async fn measure(&self, servers: &Servers, length: Length) -> Result<(Sample, u64)> {
        let data = &Data::write(self, &Connection::to_first(servers).await?).await?;
        if self.tokens.is_some() {
            enable_auth(servers).await?;
        }
        let targets = self.targets(servers).await?;
        let mut connections = Vec::new();
        for endpoint in targets.iter().cycle().take(self.connections) {
            connections.push((endpoint.clone(), self.connect(servers, endpoint, USER).await?));
        }
        let mut clients =
            Vec::from_iter(connections.iter().cloned().cycle().take(self.clients).map(Client::new));
        let connections = Vec::from_iter(connections.into_iter().map(|(_, connection)| connection));
        let (deliveries, streams) = Deliveries::start(self, &connections, data).await?;
        let root = self.connect(servers, &targets[0], ROOT).await?;
        let (locks, first_hash) = Default::default();
        let shared = Shared { plan: self, servers, data, deliveries, root, locks, first_hash };
        let measured = tokio::select! {
            biased;
            measured = shared.measure(&mut clients, length) => measured?,
            failure = shared.deliveries.receive(streams, data) => match failure? {},
        };
        for endpoint in servers.endpoints() {
            data.verify(&self.connect(servers, &endpoint, ROOT).await?).await?;
        }
        Ok(measured)
    }

    async fn targets(&self, servers: &Servers) -> Result<Vec<String>> {
        let mut targets = Vec::new();
        for endpoint in servers.endpoints() {
            let root = self.connect(servers, &endpoint, ROOT).await?;
            // Serializable reads must find the whole load.
            root.revision().await?;
            match (self.target, is_leader(&root).await?) {
                (Target::All, _) => targets.push(endpoint),
                (Target::Leader, true) | (Target::Follower, false) => targets = vec![endpoint],
                _ => {}
            }
        }
        if targets.is_empty() { Err("the leader changed".into()) } else { Ok(targets) }
    }

    async fn connect(&self, servers: &Servers, endpoint: &str, user: &str) -> Result<Connection> {
        let connection = Connection::open_with(endpoint, servers.tls()).await?;
        if self.tokens.is_some() { log_in_on(connection, user).await } else { Ok(connection) }
    }
}

impl Shared<'_> {
    async fn measure(&self, clients: &mut [Client], length: Length) -> Result<(Sample, u64)> {
        let Length { operations, time, rate, waits_for_commits } = length;
        if waits_for_commits {
            wait_for_commit(&self.servers.pids()).await?;
        }
        let meter = Meter::start(self.servers.pids())?;
        let run = async |client: &mut Client, index| self.run(client, index).await;
        let (mut sample, completed) = generate_for(time, clients, operations, rate, run).await?;
        self.deliveries.wait_for_lag(0).await;
        sample.extend(match self.plan.writes() && waits_for_commits {
            true => meter.finish_after_commit(completed).await?,
            false => meter.finish(completed)?,
        });
        Ok((sample, completed))
    }
}
