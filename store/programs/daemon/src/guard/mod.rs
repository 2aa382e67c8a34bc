//! Notices when another program removes or cuts short the member's open files, and saves what is left.
//!
//! | accident | what still has the data | response |
//! |---|---|---|
//! | a file is removed or replaced | its descriptor | the file is put back |
//! | a folder is removed | the descriptors | the files are copied elsewhere, and the member ends |
//! | the log is cut short | the applied state | the database commits it, and the member restarts |
//! | the database is cut short | memory, or other members | the storage mends itself, or fails |
//!
//! A folder is not put back, because an operator removes it on purpose, often to restore a snapshot in its place.

mod disk;
mod inspection;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use detcd_daemon::Member;
use detcd_node::replica::Replica;
use detcd_node::runtime::Runtime as _;
use detcd_node::runtime::tokio::TokioRuntime;
use detcd_node::storage::{Error, Storage};
use detcd_node::{lost_log, wal};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

pub(crate) use self::disk::GuardedDisk;

/// Pause between two inspections. Each sync also inspects its file, so no write is acknowledged in between.
const PAUSE: Duration = Duration::from_millis(500);
/// How long a stopping member waits for rows from other members.
const MENDING_LIMIT: Duration = Duration::from_secs(5);
/// The first pause after a failed attempt to mend the database. It doubles, because each attempt reads all data.
const MENDING_PAUSE: Duration = Duration::from_secs(10);

/// An accident after which the member cannot go on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Loss {
    /// The name of the file that was cut short.
    Log(String),
    /// A file cannot be put back. `copy` is a new data directory with all open files.
    Folder { reason: String, copy: Result<PathBuf, String> },
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (reason, copy) = match self {
            Self::Log(file) => return write!(f, "another program has cut {file} short"),
            Self::Folder { reason, copy } => (reason, copy),
        };
        write!(
            f,
            "another program has removed its files, and they cannot be put back ({reason}); "
        )?;
        match copy {
            Ok(copy) => {
                write!(f, "if you need them, run `detcdutl snapshot restore {}`", copy.display())
            }
            Err(error) => write!(
                f,
                "no copy was possible ({error}), so replace the member or restore a backup"
            ),
        }
    }
}

/// Watches the files of a running member.
pub(crate) struct Guard {
    disk: GuardedDisk,
    replica: Replica<TokioRuntime>,
    /// Ends when the member has applied all entries that earlier processes have acknowledged.
    catching_up: JoinHandle<()>,
    mending: Option<JoinHandle<()>>,
}

impl Guard {
    pub(crate) fn new(disk: GuardedDisk, node: &Member) -> Self {
        let replica = node.replica().clone();
        let catching_up = tokio::spawn(async move {
            while replica.read_barrier().await.is_err() {
                sleep(PAUSE).await;
            }
        });
        Self { disk, replica: node.replica().clone(), catching_up, mending: None }
    }

    pub(crate) async fn until_loss(&mut self) -> Loss {
        loop {
            sleep(PAUSE).await;
            if let Some(loss) = self.look().await {
                return loss;
            }
        }
    }

    /// Must come before the member closes its files. `limit` does not interrupt the saving of removed files, because
    /// only this process still has them.
    pub(crate) async fn last_look(&mut self, limit: Duration) -> Option<Loss> {
        let disk = self.disk.clone();
        let hung = async {
            sleep(limit).await;
            while disk.is_saving() {
                sleep(limit).await;
            }
        };
        let loss = tokio::select! {
            biased;
            loss = self.look() => loss,
            () = hung => None,
        };
        if let Some(mending) = self.mending.take() {
            _ = timeout(MENDING_LIMIT, mending).await;
        }
        loss
    }

    async fn look(&mut self) -> Option<Loss> {
        let disk = self.disk.clone();
        let loss = TokioRuntime::blocking(move || disk.inspect()).await;
        if self.disk.take_cut_database() {
            let storage = self.replica.state().storage().clone();
            self.mending = Some(tokio::spawn(mend(storage)));
        }
        loss
    }

    /// Prepares the directory of the stopped member for a restart, or tells the operator what to do.
    pub(crate) async fn recover(&self, loss: &Loss) -> Result<(), String> {
        let (Loss::Log(_), replica) = (loss, &self.replica) else { return Err(loss.to_string()) };
        let advice = "the database has the applied writes; if no other member serves, restore it \
                      with `detcdutl snapshot restore --skip-hash-check` and the path of state.redb";
        if replica
            .cluster()
            .members()
            .iter()
            .any(|it| it.id != replica.member_id() && !it.is_learner)
        {
            if replica.config().force_new_cluster {
                return Err(format!("{loss}; start the member without --force-new-cluster"));
            }
            let disk = self.disk.clone();
            let marked = TokioRuntime::blocking(move || disk.doubt_log()).await;
            marked.map_err(|error| {
                format!("{loss}, and the disk fails: {error}; replace the member")
            })?;
            tracing::error!("{loss}; restarting to repair the member; {advice}");
            return Ok(());
        }
        let durable = replica.state().storage().durable().map(|it| it.position);
        // A learner may have applied any committed entry.
        let status = replica.status();
        let needed = if replica.cluster().members().len() > 1 {
            status.raft_index
        } else {
            status.raft_applied_index
        };
        let is_complete = |it: &wal::Position| self.catching_up.is_finished() && it.index >= needed;
        let position = durable.filter(is_complete).ok_or(format!("{loss}; {advice}"))?;
        let owner = wal::Identity {
            cluster_id: replica.peers().cluster_id(),
            member_id: replica.member_id(),
        };
        let replaced = lost_log::replace::<TokioRuntime>(self.disk.unguarded(), owner, position);
        replaced
            .await
            .map_err(|error| format!("{loss}, and a new log fails: {error}; {advice}"))?;
        tracing::error!("{loss}; the database has all writes; restarting with a new log");
        Ok(())
    }
}

async fn mend(storage: Storage<TokioRuntime>) {
    let mut pause = MENDING_PAUSE;
    loop {
        match storage.mend().await {
            Ok(()) => return tracing::info!("the database is complete again"),
            Err(error @ (Error::Full { .. } | Error::Replaced)) => {
                tracing::error!(%error, "cannot mend the database; trying again in {pause:?}");
            }
            Err(error) => return tracing::error!(%error, "cannot mend the database"),
        }
        sleep(pause).await;
        pause *= 2;
    }
}
