//! Implements [`Etcd`] with a real process.

use std::fs::File;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use detcd_api::peer::DescribeRequest;
use detcd_node::bootstrap;
use detcd_node::config::Config;
use detcd_node::etcd_format::FileMember;
use detcd_node::runtime::Disk;
use detcd_node::runtime::tokio::{ReadOnlyDirectory, TcpNetwork, TokioRuntime};
use detcd_node::takeover::Checked;
use detcd_node::takeover::live::{Etcd, Progress};
use detcd_node::tls::{Dialer, MemberCredentials};
use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use tokio::sync::OnceCell;

use super::client::Client;
use super::{Move, checks, say};
use crate::client_gate::ClientGate;
use crate::data_dir::DataDir;
use crate::preflight;

const PROBE_LIMIT: Duration = Duration::from_secs(1);

pub(super) struct RunningEtcd<'a> {
    moving: &'a Move,
    place: &'a DataDir,
    config: &'a Config,
    gate: &'a ClientGate,
    member: Checked,
    dialer: Dialer,
    /// Connects at the first call, because a member that was left behind accepts no login.
    client: OnceCell<Client>,
    lock: Mutex<Option<File>>,
    reported: Mutex<Option<Progress>>,
}

impl<'a> RunningEtcd<'a> {
    /// Checks the settings and etcd's files.
    pub(super) async fn new(
        moving: &'a Move,
        place: &'a DataDir,
        config: &'a Config,
        gate: &'a ClientGate,
    ) -> Result<Self, String> {
        let member = place.check_takeover(config, false).await?;
        preflight::check_credentials(config, member.has_peers()).await?;
        preflight::check_addresses(config, true).await?;
        if let Err(error) = moving.process.listeners() {
            say(&format!(
                "warning: cannot take over etcd's sockets ({error}), so clients may pause a second longer. To avoid \
                 that, stop this command, and run it with the capability CAP_SYS_PTRACE on Linux 5.6 or later"
            ));
        }
        let files: Arc<dyn Disk> = Arc::new(ReadOnlyDirectory::new(".".as_ref()));
        let credentials = MemberCredentials::load::<TokioRuntime>(config, &files).await;
        let peers = credentials.map_err(|error| error.to_string())?.peers;
        let dialer = Dialer::new(Arc::new(TcpNetwork), peers);
        let (client, lock, reported) = Default::default();
        Ok(Self { moving, place, config, gate, member, dialer, client, lock, reported })
    }

    async fn client(&self) -> Result<&Client, String> {
        let connect = || async {
            // By the first call, the files of an earlier attempt are gone.
            checks::check_space(self.place)?;
            let client =
                Client::find(self.member.member_id, self.config, &self.moving.credentials).await?;
            checks::check_member(&client.version, &self.member).map(|()| client)
        };
        self.client.get_or_try_init(connect).await
    }
}

impl Etcd for RunningEtcd<'_> {
    fn snapshot(&self) -> BoxStream<'_, Result<Bytes, String>> {
        Box::pin(async { self.client().await?.snapshot().await }.try_flatten_stream())
    }

    fn has_unreliable_snapshots(&self) -> bool {
        self.client.get().is_some_and(|client| checks::has_unreliable_snapshots(&client.version))
    }

    fn range(&self, request: RangeRequest) -> BoxFuture<'_, Result<RangeResponse, String>> {
        Box::pin(async { self.client().await?.range(request).await })
    }

    fn delete(&self, key: Bytes) -> BoxFuture<'_, Result<i64, String>> {
        Box::pin(async { self.client().await?.delete(key).await })
    }

    fn is_running(&self) -> bool {
        self.moving.process.is_running()
    }

    fn kill(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async {
            self.moving.kill_etcd(self.config, self.gate).await?;
            // A restarted etcd could vote or acknowledge entries after its log was read.
            let lock = self.place.lock_out_etcd().await;
            *self.lock.lock().unwrap_or_else(PoisonError::into_inner) = lock.map_err(|error| {
                format!("cannot lock etcd's database ({error}); stop etcd's service")
            })?;
            self.place.touch_copy()
        })
    }

    fn has_moved<'b>(&'b self, other: &'b FileMember) -> BoxFuture<'b, bool> {
        Box::pin(async move {
            let Checked { cluster_id, member_id, .. } = self.member;
            let request = DescribeRequest { sender: member_id, linearizable: false };
            let asking = bootstrap::describe::<TokioRuntime>(
                &self.dialer,
                &other.peer_urls,
                &request,
                PROBE_LIMIT,
            );
            other.id != member_id
                && asking
                    .await
                    .is_ok_and(|it| (it.cluster_id, it.member_id) == (cluster_id, other.id))
        })
    }

    fn report(&self, progress: Progress) {
        self.moving.is_copying.fetch_or(progress == Progress::Copying, Ordering::SeqCst);
        let mut reported = self.reported.lock().unwrap_or_else(PoisonError::into_inner);
        if reported.replace(progress.clone()).as_ref() != Some(&progress) {
            say(&describe(progress));
        }
    }
}

fn describe(progress: Progress) -> String {
    let name = |member: FileMember| match member.name.is_empty() {
        true => format!("{:x}", member.id),
        false => member.name,
    };
    match progress {
        Progress::Copying => "copying a snapshot; until the switch, you can stop this command safely".into(),
        Progress::Converting => "converting the snapshot".into(),
        Progress::Comparing => "comparing the copy with etcd".into(),
        Progress::ReplayingLastEntry(difference) => format!(
            "the copy differs in {difference}; a snapshot of this release can lack its last entry, so replaying it"
        ),
        Progress::Waiting(members) => {
            let mut names: Vec<_> = members.into_iter().map(name).collect();
            names.sort();
            format!("ready; etcd serves until this command is also ready on {}", names.join(", "))
        }
        Progress::Delayed(reason) => format!("not ready yet: {reason}"),
        Progress::Switching => {
            "switching; if this process ends from now on, stop etcd here and start detcd with etcd's flags".into()
        }
    }
}
