//! Runs the members of one server's cluster.

use std::io;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{MoveLeaderRequest, RangeRequest, StatusRequest};
use launcher::{Folder, MemberFlags, Process, initial_cluster};

use super::{Result, State, alarms, memory};
use crate::channel::Channel;
use crate::session;

pub(super) const PATIENCE: Duration = Duration::from_secs(60);

pub(super) struct Cluster {
    pub(super) clients: Vec<Client<Channel>>,
    pub(super) processes: Vec<Process>,
    _folder: Folder,
}

pub(super) fn members(count: usize) -> io::Result<Vec<MemberFlags>> {
    let names = (0..count).map(|number| format!("m{number}"));
    names.map(|name| MemberFlags::on_free_ports(&name, (&name).into())).collect()
}

impl Cluster {
    /// Returns when the first member leads.
    pub(super) async fn start(
        binary: &Path,
        folder: &Path,
        members: &[MemberFlags],
        state: State,
    ) -> Result<Self> {
        let (folder, mut processes) = (Folder::create(folder, "differential")?, Vec::new());
        for (number, member) in members.iter().enumerate() {
            let mut command = Command::new("prlimit");
            command.args((state == State::Memory).then(|| format!("--data={}", memory::LIMIT)));
            command.arg(binary.canonicalize()?).args(member.server()).arg(initial_cluster(members));
            command.args(["--bcrypt-cost=4", "--unsafe-no-fsync"]).current_dir(folder.path());
            if (state, number) == (State::Alarms, 1) {
                command.arg(format!("--quota-backend-bytes={}", alarms::QUOTA));
            }
            processes.push(Process::spawn_logged(&mut command, &folder.path().join("log"))?);
        }
        let mut clients = Vec::new();
        for member in members {
            let connect = async || {
                let client = session::client(&member.address()).await.ok()?;
                let status = client.maintenance().status(StatusRequest {}).await.ok()?.into_inner();
                (!status.storage_version.is_empty()).then_some(client)
            };
            clients.push(eventually("a started member", connect).await?);
        }
        let cluster = Self { clients, processes, _folder: folder };
        eventually("the first member as leader", async || cluster.move_leader().await).await?;
        cluster.settle().await?;
        Ok(cluster)
    }

    async fn move_leader(&self) -> Option<()> {
        let status = self.clients[0].maintenance().status(StatusRequest {}).await.ok()?;
        let target_id = status.into_inner().header?.member_id;
        for client in &self.clients {
            if client.maintenance().move_leader(MoveLeaderRequest { target_id }).await.is_ok() {
                return Some(());
            }
        }
        None
    }

    /// Waits until every member has applied all writes.
    pub(super) async fn settle(&self) -> Result {
        for client in &self.clients {
            eventually("a quorum", async || client.kv().range(RangeRequest::key("k")).await.ok())
                .await?;
        }
        Ok(())
    }
}

pub(super) async fn eventually<T>(what: &str, attempt: impl AsyncFn() -> Option<T>) -> Result<T> {
    let attempts = async {
        loop {
            match attempt().await {
                Some(found) => return found,
                None => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    };
    let found = tokio::time::timeout(PATIENCE, attempts).await;
    found.map_err(|_| format!("waited {PATIENCE:?} in vain for {what}").into())
}
