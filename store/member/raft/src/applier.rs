//! Implements openraft's state machine: applies log entries, and builds and installs snapshots.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_auth::Tokens;
use detcd_convert::redact::describe;
use detcd_machine::{Applied, Auth, Command};
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use detcd_state::{Advanced, Answer, MembershipStep, State, Step};
use detcd_storage::{LastApplied, SnapshotReader, SnapshotWriter};
use detcd_watch::Hub;
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use openraft_rt::Instant;

use super::log_store::LogStore;
use super::{
    Entry, LogId, Membership, Reply, Snapshot, SnapshotMeta, StoredMembership, TypeConfig, codec,
};
use crate::observer::{Observation, Observer};

pub enum SnapshotData<R: Runtime> {
    /// The result of building a snapshot. The content stays in this member's database, so nothing is copied.
    Built,
    /// A consistent view of this member's database, which will be sent to a follower.
    Local(Box<SnapshotReader<R>>),
    /// A snapshot from the leader. It was received completely and verified, and will be installed.
    Received(Box<SnapshotWriter<R>>),
}

/// A callback that receives the result of every applied command, in log order. The member uses it to update lease
/// deadlines.
pub type OnApplied = Arc<dyn Fn(&Answer) + Send + Sync>;

/// Applies log entries to the state machine, publishes their events to watchers, and returns their results to the
/// proposers. Clones share all state.
///
/// A failed disk or an undecodable entry is returned as an error, after which openraft stops the member.
pub struct Applier<R: Runtime> {
    state: Arc<State<R>>,
    hub: Hub,
    tokens: Tokens<R>,
    on_applied: OnApplied,
    observer: Arc<dyn Observer>,
    log_store: LogStore<R>,
    removal: Removal,
    /// Threshold for logging a slow apply (`--warning-apply-duration`).
    patience: Duration,
    /// A clone only builds snapshots, so dropping a clone must not raise the signal of the original.
    dropped: StopOnDrop,
}

#[derive(Default)]
struct StopOnDrop(Stop);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// This member's id, and the signal that the applier raises when the cluster has removed this member.
#[derive(Debug, Clone)]
pub struct Removal {
    pub member_id: u64,
    pub noticed: Stop,
}

impl<R: Runtime> Clone for Applier<R> {
    fn clone(&self) -> Self {
        Self {
            state: self.state.clone(),
            hub: self.hub.clone(),
            tokens: self.tokens.clone(),
            on_applied: self.on_applied.clone(),
            observer: self.observer.clone(),
            log_store: self.log_store.clone(),
            removal: self.removal.clone(),
            patience: self.patience,
            dropped: StopOnDrop::default(),
        }
    }
}

fn fatal(error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
    io::Error::other(error)
}

fn covered(last_applied: &LastApplied) -> Option<LogId> {
    (*last_applied != LastApplied::default()).then(|| codec::log_id(last_applied.position))
}

fn reply(advanced: Advanced) -> Reply {
    let Advanced { position, revision, applied, .. } = advanced;
    let answer = applied.map(|applied| Answer { revision, outcome: applied.outcome });
    Reply { index: position.index, answer }
}

pub(super) fn snapshot_meta(last_applied: &LastApplied) -> io::Result<SnapshotMeta> {
    let last_membership =
        codec::decode_stored_membership(last_applied.membership.clone()).map_err(fatal)?;
    Ok(SnapshotMeta { last_log_id: covered(last_applied), last_membership })
}

/// The encoded command of an entry; empty for other entries. The bytes are shared with the entry, not copied.
fn command_bytes<R: Runtime>(entry: &Entry<R>) -> Bytes {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.bytes().clone(),
        EntryPayload::Blank | EntryPayload::Membership(_) => Bytes::new(),
    }
}

impl<R: Runtime> Applier<R> {
    pub fn new(
        state: Arc<State<R>>,
        hub: Hub,
        (tokens, on_applied): (Tokens<R>, OnApplied),
        observer: Arc<dyn Observer>,
        log_store: LogStore<R>,
        removal: Removal,
        patience: Duration,
    ) -> Self {
        let dropped = StopOnDrop::default();
        Self { state, hub, tokens, on_applied, observer, log_store, removal, patience, dropped }
    }

    /// The signal that this applier has applied its last entry. `Raft::shutdown` does not wait for that: openraft's
    /// worker first finishes its queued commands, and then drops the applier.
    pub fn finished(&self) -> Stop {
        self.dropped.0.clone()
    }

    async fn apply_entry(&self, entry: &Entry<R>) -> io::Result<Reply> {
        let begin = R::Instant::now();
        let position = codec::position(entry.log_id);
        let (index, last) = (position.index, self.state.applied_index());
        assert!(index == last + 1 || last == 0, "entry {index} is applied after {last}");
        let step = match &entry.payload {
            EntryPayload::Blank => Step::Blank,
            EntryPayload::Normal(proposal) => {
                let (by, command) = proposal.decoded().map_err(fatal)?;
                Step::Command(by, command)
            }
            EntryPayload::Membership(membership) => {
                let stored = StoredMembership::new(Some(entry.log_id), membership.clone());
                Step::Membership(MembershipStep {
                    membership: codec::encode_stored_membership(&stored),
                    removed: self.left_out(membership)?,
                })
            }
        };
        let advanced = self
            .state
            .advance(position, step, |applied| {
                if let (EntryPayload::Normal(proposal), Ok(_)) = (&entry.payload, &applied.outcome)
                    && let Ok((_, Command::Auth(command))) = proposal.decoded()
                {
                    self.tokens.applied(position.index, command);
                    self.state.with_machine(|machine| {
                        super::revoke_watchers::after_command(&self.hub, machine.auth(), command);
                    });
                }
                if !applied.events.is_empty() {
                    self.hub.publish(applied.revision, &applied.events);
                }
            })
            .await
            .map_err(fatal)?;
        self.observer.observe(Observation::Applied {
            index: position.index,
            term: position.term,
            revision: advanced.revision,
            digest: advanced.digest,
            command: command_bytes::<R>(entry),
        });
        self.notice_removal();
        if let (EntryPayload::Normal(proposal), Some(applied)) = (&entry.payload, &advanced.applied)
        {
            let (by, command) = proposal.decoded().map_err(fatal)?;
            self.observer.command_applied(by, command, applied);
            self.measure(command, applied, begin.elapsed());
        }
        let reply = reply(advanced);
        if let Some(answer) = &reply.answer {
            (self.on_applied)(answer);
        }
        Ok(reply)
    }

    fn measure(&self, command: &Command, applied: &Applied, duration: Duration) {
        self.state.meter().applied(command, applied, duration);
        if duration > self.patience {
            self.state.meter().slow();
            tracing::warn!(
                took = ?duration,
                "expected-duration" = ?self.patience,
                prefix = "",
                request = describe(command),
                "apply request took too long"
            );
        }
    }

    /// Updates watchers and the log after a snapshot has replaced the state. This must finish before a
    /// waiting read is woken, because that read may run on another thread.
    fn publish_snapshot(
        &self,
        advanced: &Advanced,
        meta: &SnapshotMeta,
        before: &Auth,
    ) -> io::Result<()> {
        if Some(codec::log_id(advanced.position)) != meta.last_log_id {
            return Err(io::Error::other("the snapshot's last log id differs from its metadata"));
        }
        // Only the restored state shows the revision, so the old state is already lost.
        let (received, own) = (advanced.revision, self.hub.revision());
        if received < own {
            let problem =
                format!("the snapshot's revision {received} is older than the member's {own}");
            return Err(io::Error::other(problem));
        }
        self.state.with_machine(|machine| {
            super::revoke_watchers::after_snapshot(&self.hub, before, machine.auth());
        });
        self.hub.reset(advanced.revision);
        self.log_store.replaced_up_to(advanced.position.index);
        self.log_store.installed(meta.last_membership.clone());
        self.observer.observe(Observation::SnapshotInstalled {
            index: advanced.position.index,
            term: advanced.position.term,
            revision: advanced.revision,
            digest: advanced.digest,
        });
        tracing::info!(
            "incoming-leader-snapshot-index" = advanced.position.index,
            "applied snapshot"
        );
        Ok(())
    }

    /// Returns the ids of the current members that `membership` removes.
    fn left_out(&self, membership: &Membership) -> io::Result<Vec<u64>> {
        let before = snapshot_meta(&self.state.last_applied())?.last_membership;
        let gone = before.nodes().map(|(id, _)| *id).filter(|id| membership.get_node(id).is_none());
        Ok(gone.collect())
    }

    /// Triggers `removal.noticed` if the cluster has removed this member.
    fn notice_removal(&self) {
        let (id, removed) = (&self.removal.member_id, &self.removal.noticed);
        if !removed.is_stopped()
            && self.state.with_machine(|machine| machine.removed_members().contains(id))
        {
            removed.stop();
        }
    }
}

impl<R: Runtime> RaftStateMachine<TypeConfig<R>> for Applier<R> {
    type SnapshotData = SnapshotData<R>;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let last_applied = self.state.last_applied();
        let meta = snapshot_meta(&last_applied)?;
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig<R>>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let reply = self.apply_entry(&entry).await?;
            if let Some(responder) = responder {
                responder.send(reply);
            } else if let EntryPayload::Normal(proposal) = &entry.payload
                && let (Some(ticket), Some(answer)) = (proposal.ticket(), reply.answer)
            {
                self.state.tickets().answer(ticket, reply.index, answer);
            }
        }
        self.log_store.applied_all();
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData<R>,
    ) -> io::Result<()> {
        let SnapshotData::Received(writer) = snapshot else {
            return Err(io::Error::other("only a received snapshot can be installed"));
        };
        let before = self.state.with_machine(|machine| machine.auth().clone());
        // Another thread could otherwise accept an old token under the new auth revision.
        self.tokens.replaced();
        // openraft may purge the log entries that the snapshot covers once this method returns. So the state first
        // syncs the snapshot, renames it into place and makes it the active database.
        let publish = |advanced| self.publish_snapshot(&advanced, meta, &before);
        self.state.replace_and_publish(writer.finish(), publish).await.map_err(fatal)??;
        self.notice_removal();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot<R>>> {
        if self.state.storage().durable().is_none() {
            return Ok(None);
        }
        // The metadata comes from the same database transaction as the content.
        let reader = self.state.storage().snapshot().await.map_err(fatal)?;
        let meta = snapshot_meta(reader.last_applied())?;
        // The observer is told that a snapshot was built, because the effect is the same: the database is durable up to
        // this index, so openraft may purge the log up to this index.
        let (index, term) =
            (reader.last_applied().position.index, reader.last_applied().position.term);
        self.observer.observe(Observation::SnapshotBuilt { index, term });
        Ok(Some(Snapshot::<R> { meta, snapshot: SnapshotData::Local(Box::new(reader)) }))
    }
}

impl<R: Runtime> RaftSnapshotBuilder<TypeConfig<R>> for Applier<R> {
    type SnapshotData = SnapshotData<R>;

    /// Nothing is copied: the durable database is the snapshot. openraft purges its log up to the returned index, so
    /// this must be the flushed index and not the applied one.
    async fn build_snapshot(&mut self) -> io::Result<Snapshot<R>> {
        self.log_store.transfers().ended::<R>().await;
        let begin = R::Instant::now();
        let last_applied = self.state.storage().flush().await.map_err(fatal)?;
        self.state.storage().meter().built_snapshot(begin.elapsed());
        let meta = snapshot_meta(&last_applied)?;
        let (index, term) = (last_applied.position.index, last_applied.position.term);
        let durable = self.state.storage().durable().map(|it| it.position.index);
        assert!(durable >= Some(index), "the log may be purged only up to the durable database");
        self.observer.observe(Observation::SnapshotBuilt { index, term });
        tracing::info!("snapshot-index" = index, "saved snapshot to disk");
        Ok(Snapshot::<R> { meta, snapshot: SnapshotData::Built })
    }
}
