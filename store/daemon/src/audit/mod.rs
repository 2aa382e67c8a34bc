//! The audit log, which records who changed which keys.
//!
//! While the member applies entries, it puts records into a bounded [`Queue`]. A separate thread writes them to the
//! file, so a slow audit disk never blocks the member. Lost records are always detected, because revisions are
//! consecutive. The missing range of revisions is then logged as a "gap" record.

mod file;
mod filter;
mod queue;
mod record;
mod writer;

use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use detcd_machine::{Applied, Command, Requester};
use detcd_node::observer::{EndCall, Observation, Observer};
use tokio::sync::oneshot;

use self::file::AuditFile;
use self::filter::{Filter, Patterns};
use self::queue::Queue;
use self::record::{Changes, GapReason};
use self::writer::Position;
use crate::log_rotation::Rotation;

const QUEUE_BYTES_MAX: usize = 64 << 20;
/// How long the shutdown waits for the remaining audit records to be written.
const CLOSE_LIMIT: Duration = Duration::from_secs(10);

/// The settings of the audit log.
#[derive(Debug, Clone)]
pub(crate) struct Audit {
    path: String,
    filter: Filter,
    rotation: Option<Rotation>,
}

impl Audit {
    /// `value` returns the value of a flag. The result is `None` if the audit log is off.
    pub(crate) fn parse<'a>(
        value: impl Fn(&'static str) -> &'a str,
    ) -> Result<Option<Self>, String> {
        let path = value("audit-log-path").to_owned();
        // Users may expect these names to select stdout or stderr, as in `--log-outputs` or in Kubernetes' audit flag.
        // Reject them instead of creating a file with such a name.
        if ["-", "stdout", "stderr"].contains(&path.as_str()) {
            return Err(format!("--audit-log-path must name a file, not the stream {path:?}"));
        }
        let option = |name| match value(name) {
            given if path.is_empty() && !given.is_empty() => {
                Err(format!("--{name} needs --audit-log-path"))
            }
            given => Ok(given),
        };
        let filter = Filter {
            users: Patterns::parse(option("audit-log-users")?, option("audit-log-exclude-users")?),
            prefixes: Patterns::parse(
                option("audit-log-prefixes")?,
                option("audit-log-exclude-prefixes")?,
            ),
        };
        let json = option("audit-log-rotation-config-json")?;
        let rotation = (!json.is_empty()).then(|| Rotation::parse(json)).transpose();
        let rotation =
            rotation.map_err(|problem| format!("--audit-log-rotation-config-json: {problem}"))?;
        Ok((!path.is_empty()).then_some(Self { path, filter, rotation }))
    }

    pub(crate) fn check_file(&self) -> Result<(), String> {
        let opened = file::open(self.path.as_ref());
        opened.map(drop).map_err(|error| format!("--audit-log-path: {}: {error}", self.path))
    }

    /// Starts the writer. `member` is the locked folder with the member's database.
    pub(crate) fn start(self, member: &Path) -> Result<AuditLog, String> {
        let failed = |error| format!("cannot start the audit log: {error}");
        let (position, revision) = Position::open(member).map_err(failed)?;
        let file = AuditFile::new(self.path.into(), self.rotation).map_err(failed)?;
        let queue = Arc::new(Queue::new(revision, QUEUE_BYTES_MAX));
        let (running, ended) = oneshot::channel();
        let log = AuditLog { queue: queue.clone(), filter: self.filter, ended };
        let write = move || {
            writer::run(&queue, &file, &position);
            drop(running);
        };
        thread::Builder::new().name("audit log".to_owned()).spawn(write).map_err(failed)?;
        Ok(log)
    }
}

pub(crate) struct AuditLog {
    queue: Arc<Queue>,
    filter: Filter,
    ended: oneshot::Receiver<()>,
}

impl AuditLog {
    /// Returns an observer that feeds the log and passes everything on to `next`.
    pub(crate) fn observer(&self, next: Arc<dyn Observer>) -> Arc<dyn Observer> {
        Arc::new(Auditor { queue: self.queue.clone(), filter: self.filter.clone(), next })
    }

    /// Writes the remaining records. Call this after the member has stopped.
    pub(crate) async fn close(self) {
        self.queue.close();
        if tokio::time::timeout(CLOSE_LIMIT, self.ended).await.is_err() {
            tracing::error!("cannot complete the audit log; the next start records the gap");
        }
    }
}

struct Auditor {
    queue: Arc<Queue>,
    filter: Filter,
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
            self.queue.push(applied.revision, Changes::select(&self.filter, by, command, applied));
        }
        self.next.command_applied(by, command, applied);
    }

    fn begin_call(&self, path: &str, headers: &http::HeaderMap) -> Option<EndCall> {
        self.next.begin_call(path, headers)
    }
}
