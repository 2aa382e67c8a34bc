//! A running member and its shutdown.

mod start;
mod transfer_on_stop;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use detcd_membership::bootstrap::BootstrapError;
use detcd_raft::observer::Observer;
use detcd_raft::{Raft, codec};
use detcd_repair::{self as repair, Comparison, Marker, Stage};
use detcd_replica::Replica;
use detcd_runtime::stop::Stop;
use detcd_runtime::tasks::Tasks;
use detcd_runtime::{Disk, Network, Runtime};
use detcd_server::ApiRouter;
use detcd_storage::{self as storage, Storage};
use detcd_wal as wal;
use detcd_watch::Hub;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, select_all};
use openraft_rt::{Select2, WatchReceiver};

use crate::inspect::Inspector;

pub use self::start::{start, start_with_index};
pub use crate::reload::Reloader;

#[derive(Clone)]
pub struct Environment {
    pub network: Arc<dyn Network>,
    pub disk: Arc<dyn Disk>,
    pub observer: Arc<dyn Observer>,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The settings are invalid; one line for each problem.
    #[error("{}", .0.join("\n"))]
    Config(Vec<String>),
    /// The log is damaged or belongs to another member.
    #[error("write-ahead log: {0}")]
    Log(#[from] wal::Error),
    /// The database is damaged or belongs to another member.
    #[error("database: {0}")]
    Storage(#[from] storage::Error),
    /// This version cannot read an entry of the log.
    #[error("write-ahead log: {0}")]
    Decode(#[from] codec::DecodeError),
    /// The log shows that the member has run before, but its database is missing.
    #[error(
        "the database is missing although the log starts after index {purged}: it was removed or lost; \
         restore the data directory, or remove this member from the cluster and add it anew"
    )]
    DatabaseLost {
        /// The last purged index of the log.
        purged: u64,
    },
    /// The database contains entries that the log has lost or never had.
    #[error(
        "the write-ahead log ends at index {last}, but the database covers index {applied}: the log was \
         truncated or lost, and with it perhaps the member's vote; restore the data directory, or remove \
         this member from the cluster and add it anew"
    )]
    LogLost {
        /// The last index in the log; 0 if the log is empty.
        last: u64,
        /// The last index in the database.
        applied: u64,
    },
    /// An address cannot be bound.
    #[error("listening on {url}: {source}")]
    Listen { url: String, source: io::Error },
    #[error("raft: {0}")]
    Raft(String),
    /// A failure after Raft started but before the member began serving clients.
    #[error("the member failed while it was starting: {0}")]
    Failed(String),
    /// A member without data could not bootstrap or join a cluster.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
}

impl StartError {
    /// Whether the member was removed from its cluster, which is not an error.
    pub fn is_removal(&self) -> bool {
        matches!(self, Self::Bootstrap(BootstrapError::Removed))
    }
}

pub struct Node<R: Runtime> {
    pub(crate) replica: Replica<R>,
    pub(crate) raft: Raft<R>,
    pub(crate) log: wal::Log<R>,
    pub(crate) storage: Storage<R>,
    pub(crate) tasks: Tasks<R>,
    pub(crate) clients: Clients<R>,
    pub(crate) hub: Hub,
    pub(crate) reloader: Reloader<R>,
    /// Signals that the cluster has removed this member.
    pub(crate) removed: Stop,
    pub(crate) applier_finished: Stop,
    pub(crate) comparison: Arc<Comparison<R>>,
}

/// The part of a member that serves clients.
pub(crate) struct Clients<R: Runtime> {
    pub(crate) answers: ApiRouter<R>,
    pub(crate) addresses: Vec<String>,
    pub(crate) tasks: Tasks<R>,
}

/// Why a running member has to stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    /// The cluster has removed the member, which is not an error.
    Removed,
    Failed(String),
}

/// A removed member keeps running for this time, so that other members receive its last messages, as in etcd.
const REMOVED_GRACE: Duration = Duration::from_secs(1);
/// How long shutdown waits for in-flight client requests. May be shorter than
/// [`Config::request_timeout`](detcd_config::Config::request_timeout).
const CLIENTS_LIMIT: Duration = Duration::from_secs(8);
/// How long shutdown waits for the member's background tasks to finish.
const TASKS_LIMIT: Duration = Duration::from_secs(1);
/// How long shutdown waits for the applier. After a failure of the log, the applier may wait for a commit in vain.
/// The next start applies the entries that are left.
const APPLIER_LIMIT: Duration = Duration::from_secs(3);

impl<R: Runtime> Node<R> {
    pub fn replica(&self) -> &Replica<R> {
        &self.replica
    }

    pub fn reloader(&self) -> Reloader<R> {
        self.reloader.clone()
    }

    /// A view of the member's internal state while it runs.
    pub fn window(&self) -> Inspector<R> {
        let (state, budget) = (self.replica.state().clone(), self.replica.budget().clone());
        let (raft, log, hub) = (self.raft.clone(), self.log.clone(), self.hub.clone());
        Inspector { raft, log, state, hub, budget }
    }

    /// The bound client addresses. If a URL has port 0, its address has the port that was assigned.
    pub fn client_addresses(&self) -> &[String] {
        &self.clients.addresses
    }

    /// The handler for client requests. The caller can use it without a network connection.
    pub fn answers(&self) -> ApiRouter<R> {
        self.clients.answers.clone()
    }

    /// Starts a pre-vote without waiting for the election timeout. A member that has stopped does nothing.
    pub async fn campaign(&self) {
        _ = self.raft.trigger().elect(true).await;
    }

    /// Waits until the member fails or is removed, and returns the reason. The caller must then stop the member. The
    /// caller must not restart it in this process, because after a disk error it is unknown which writes reached the
    /// disk.
    pub async fn ended(&self) -> Ending {
        let failed: BoxFuture<'_, String> = Box::pin(self.failure());
        match R::select2(failed, Box::pin(self.removal())).await {
            Select2::First(reason) => Ending::Failed(reason),
            Select2::Second(()) => Ending::Removed,
        }
    }

    async fn removal(&self) {
        self.removed.stopped().await;
        R::sleep(REMOVED_GRACE).await;
    }

    /// Whether a new process would try to repair the failure that [`Self::ended`] has reported.
    pub async fn wants_repair(&self) -> bool {
        Marker::read::<R>(&self.reloader.disk).await.is_ok_and(|marker| marker.is_some())
    }

    async fn failure(&self) -> String {
        let reason = failure(&self.raft, (&self.log, &self.storage), &self.comparison).await;
        // A restart with `--force-new-cluster` would split a cluster that has grown again.
        if repair::is_enabled(&self.replica.config())
            && (self.storage.is_damaged() || self.log.is_damaged())
        {
            repair::request(&self.replica, &self.reloader.disk, Stage::Suspected).await;
        }
        reason
    }

    /// Stops the member. A leader first transfers its leadership, because ending many connections at once can keep
    /// it from leading. Then the member accepts no new connections, ends watches and other long streams, and answers
    /// all accepted requests while it is still part of the cluster. Finally, it stops Raft and makes all data durable.
    ///
    /// A hanging disk can delay this forever, so callers must set a timeout. Dropping the future loses no data, because
    /// the next start replays the log.
    pub async fn stop(self) {
        let has_handed_over = self.hand_over().await;
        // A removed member learns no outcomes, so its requests would only wait for their timeouts.
        let answered = Box::pin(self.clients.tasks.end(CLIENTS_LIMIT));
        if !matches!(R::select2(answered, Box::pin(self.removal())).await, Select2::First(true)) {
            tracing::warn!("shutdown timed out waiting for client requests");
        }
        if has_handed_over {
            self.answer_forwarded().await;
        }
        self.tasks.stop().stop();
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "raft did not stop cleanly");
        }
        self.tasks.end(TASKS_LIMIT).await;
        if R::timeout(APPLIER_LIMIT, self.applier_finished.stopped()).await.is_err() {
            tracing::warn!("shutdown timed out waiting for committed entries to be applied");
        }
        // No entry may be applied after the last commit. The next start would apply and audit that entry again.
        self.replica.state().refuse_entries();
        // The log stops first, because the database commits only entries that are durable in the log.
        self.log.stop().await;
        self.storage.stop().await;
    }
}

/// Waits until the log, Raft or the database fails, or a comparison ends the member, and returns the reason.
pub(crate) async fn failure<R: Runtime>(
    raft: &Raft<R>,
    (log, storage): (&wal::Log<R>, &Storage<R>),
    comparison: &Comparison<R>,
) -> String {
    // The `server_metrics` channel closes when Raft stops, and `metrics` then holds the error. Waiting on `metrics`
    // itself would wake this task on every request.
    let mut told = raft.server_metrics();
    let raft = async {
        while told.changed().await.is_ok() {}
        match &raft.metrics().borrow_watched().running_state {
            Err(fatal) => fatal.to_string(),
            Ok(()) => "raft stopped".to_owned(),
        }
    };
    let disk = async {
        match R::select2(Box::pin(storage.failed()), Box::pin(log.failed())).await {
            Select2::First(error) => error.to_string(),
            Select2::Second(reason) => reason,
        }
    };
    let causes = [disk.boxed(), raft.boxed(), comparison.ended().boxed()];
    select_all(causes).await.0
}
