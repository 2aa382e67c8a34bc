//! The audit log, which records who changed which keys.
//!
//! While the member applies entries, it puts records into a bounded queue. A separate task writes them to the file, so
//! a slow audit disk never blocks the member. Lost records are always detected, because revisions are consecutive. The
//! missing range of revisions is then logged as a "gap" record.

mod filter;
mod queue;
mod record;
mod writer;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use detcd_machine::{Applied, Command, Requester};
use detcd_raft::observer::{EndCall, Observation, Observer};
use detcd_runtime::tasks::Tasks;
use detcd_runtime::{Disk, Runtime};
use futures_util::future::BoxFuture;

pub use self::filter::{Filter, Patterns};
use self::queue::Queue;
use self::record::{Changes, GapReason};
use self::writer::Position;

const QUEUE_BYTES_MAX: usize = 64 << 20;
/// How long the shutdown waits for the remaining audit records to be written.
const CLOSE_LIMIT: Duration = Duration::from_secs(10);

/// The file that receives the lines.
pub trait AuditFile: Send + Sync + 'static {
    /// Appends `lines` and syncs them. They must start on a new line, even if a crash has torn the last one. Blocks.
    fn append(&self, lines: &str) -> io::Result<()>;
}

pub struct AuditLog<R> {
    queue: Arc<Queue>,
    filter: Filter,
    writer: Tasks<R>,
}

impl<R: Runtime> AuditLog<R> {
    /// Starts the writer. It keeps the last logged revision on `disk`.
    pub fn start(
        file: Arc<dyn AuditFile>,
        filter: Filter,
        disk: Arc<dyn Disk>,
    ) -> BoxFuture<'static, io::Result<Self>> {
        Box::pin(async move {
            let (position, revision) = R::blocking(move || Position::open(&*disk)).await?;
            let (queue, writer) =
                (Arc::new(Queue::new(revision, QUEUE_BYTES_MAX)), Tasks::default());
            writer.spawn(writer::run::<R>(queue.clone(), file, position));
            Ok(Self { queue, filter, writer })
        })
    }

    /// Returns an observer that feeds the log and passes everything on to `next`.
    pub fn observer(&self, next: Arc<dyn Observer>) -> Arc<dyn Observer> {
        let (queue, filter) = (self.queue.clone(), self.filter.clone());
        Arc::new(Auditor { queue, filter, wall_clock: R::wall_clock, next })
    }

    /// Writes the remaining records. Call this after the member has stopped.
    pub async fn close(self) {
        self.close_within(CLOSE_LIMIT).await;
    }

    /// Like [`Self::close`], but gives up after `limit`. A member that still runs may add records until then.
    pub async fn close_within(self, limit: Duration) {
        self.queue.close();
        if !self.writer.end(limit).await {
            tracing::error!("cannot complete the audit log; the next start records the gap");
        }
    }
}

struct Auditor {
    queue: Arc<Queue>,
    filter: Filter,
    wall_clock: fn() -> Duration,
    next: Arc<dyn Observer>,
}

impl Observer for Auditor {
    fn observe(&self, observation: Observation) {
        match observation {
            Observation::Restored { revision, .. } => self.queue.jump(revision, GapReason::Start),
            Observation::SnapshotInstalled { revision, .. } => {
                self.queue.jump(revision, GapReason::Snapshot)
            }
            _ => {}
        }
        self.next.observe(observation);
    }

    fn command_applied(&self, by: &Requester, command: &Command, applied: &Applied) {
        if !applied.events.is_empty() {
            let changes = Changes::select(&self.filter, (self.wall_clock)(), by, command, applied);
            self.queue.push(applied.revision, changes);
        }
        self.next.command_applied(by, command, applied);
    }

    fn history_read(&self) {
        self.next.history_read();
    }

    #[track_caller]
    fn peer_violated_raft(&self, peer: u64, reason: &str) {
        self.next.peer_violated_raft(peer, reason);
    }

    fn begin_call(&self, path: &str, headers: &http::HeaderMap) -> Option<EndCall> {
        self.next.begin_call(path, headers)
    }
}
