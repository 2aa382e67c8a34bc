//! The state machine: it holds the replicated state and applies commands to it.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use crate::alarm::{AlarmCommand, Alarms};
use crate::auth::{Auth, AuthCommand, Requester};
use crate::cluster::{Cluster, ClusterCommand, Version};
use crate::command::{Command, Compact, DeleteRange, MemberAttributes, Put, Txn};
use crate::compaction::Compaction;
use crate::compaction_hash::{CompactionHashes, HashSpan};
use crate::digest::Digest;
use crate::encoding::{encode_digest, encode_revision};
use crate::index::{Index, Seen};
use crate::lease::LeaseTable;
use crate::outcome::{Applied, Change, Event, MetaKey, Outcome, Rejection, TxnOutcome};
use crate::row::{Revision, Rows};
use crate::span::Span;
use crate::txn;
use crate::write::{Effects, Write};

/// Revision of a store without any write.
pub(crate) const REVISION_FIRST: i64 = 1;

#[derive(Debug)]
pub struct Machine {
    index: Index,
    revision: i64,
    pub(crate) compaction: Compaction,
    cluster: Cluster,
    leases: LeaseTable,
    digest: Digest,
    pub(crate) auth: Auth,
    pub(crate) hashes: CompactionHashes,
    pub(crate) alarms: Alarms,
}

impl Default for Machine {
    fn default() -> Self {
        Self::new()
    }
}

impl Machine {
    #[must_use]
    pub fn new() -> Self {
        Self::restored(
            Index::new(REVISION_FIRST),
            Compaction::never(),
            Cluster::default(),
            LeaseTable::default(),
            Digest::new(),
            Auth::default(),
        )
    }

    pub(crate) fn restored(
        index: Index,
        compaction: Compaction,
        cluster: Cluster,
        leases: LeaseTable,
        digest: Digest,
        auth: Auth,
    ) -> Self {
        Self {
            revision: index.newest(),
            index,
            compaction,
            cluster,
            leases,
            digest,
            auth,
            hashes: CompactionHashes::default(),
            alarms: Alarms::default(),
        }
    }

    /// Revision of the last write.
    #[must_use]
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// The oldest readable revision; -1 before the first compaction.
    #[must_use]
    pub fn compact_revision(&self) -> i64 {
        self.compaction.revision()
    }

    /// Digest of the commands since the last check. Members with the same applied index have the same digest, no matter when they
    /// flushed, compacted or restored their data.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.digest.value()
    }

    #[must_use]
    pub fn members(&self) -> &BTreeMap<u64, MemberAttributes> {
        self.cluster.members()
    }

    /// Members that were removed and can never return.
    #[must_use]
    pub fn removed_members(&self) -> &BTreeSet<u64> {
        self.cluster.removed()
    }

    /// The cluster version; `None` until the leader has determined it.
    #[must_use]
    pub fn cluster_version(&self) -> Option<Version> {
        self.cluster.version()
    }

    /// The target of the downgrade in progress; `None` if there is none.
    #[must_use]
    pub fn downgrade(&self) -> Option<Version> {
        self.cluster.downgrade()
    }

    /// Returns the cluster version if a downgrade to `target` is allowed.
    pub fn check_downgrade(&self, target: Version) -> Result<Version, Rejection> {
        self.cluster.check_downgrade(target)
    }

    /// Records that a membership change removed these members. Returns the changes to store.
    pub fn remove_members(&mut self, ids: &[u64]) -> Vec<Change> {
        let changes = self.cluster.remove(ids, &mut self.digest);
        self.applied(Outcome::Cluster, Vec::new(), changes).changes
    }

    #[must_use]
    pub fn auth(&self) -> &Auth {
        &self.auth
    }

    #[must_use]
    pub fn leases(&self) -> &LeaseTable {
        &self.leases
    }

    /// Number of keys in the index, including deleted keys whose history is not compacted yet.
    #[must_use]
    pub fn key_count(&self) -> usize {
        self.index.len()
    }

    /// Number of live keys in a range, which is encoded as in [`Range`](crate::Range).
    #[must_use]
    pub fn count_keys(&self, key: &Bytes, range_end: &Bytes) -> usize {
        self.index.count(&Span::new(key, range_end))
    }

    pub(crate) fn index(&self) -> &Index {
        &self.index
    }

    pub(crate) fn leases_mut(&mut self) -> &mut LeaseTable {
        &mut self.leases
    }

    pub(crate) fn digest_mut(&mut self) -> &mut Digest {
        &mut self.digest
    }

    pub(crate) fn index_and_compaction(&mut self) -> (&mut Index, &mut Compaction) {
        (&mut self.index, &mut self.compaction)
    }

    /// Returns the revision at which a read is served, or an error if it is compacted or in the future. 0 or less
    /// means the current revision.
    pub(crate) fn readable(&self, revision: i64) -> Result<i64, Rejection> {
        if revision > self.revision {
            return Err(Rejection::FutureRevision);
        }
        let pinned = if revision <= 0 { self.revision } else { revision };
        if pinned < self.compact_revision() {
            return Err(Rejection::Compacted);
        }
        Ok(pinned)
    }

    /// Checks that a reader pinned at `revision` still finds all its rows.
    pub(crate) fn visible(&self, revision: i64) -> Result<(), Rejection> {
        if revision < self.compaction.oldest_complete() {
            return Err(Rejection::Compacted);
        }
        if revision > self.revision {
            return Err(Rejection::FutureRevision);
        }
        Ok(())
    }

    /// Returns the revision of the previous key-value (`prev_kv`) for the change of `key` at `revision`. `None` if the
    /// key did not exist before that write request, or if the previous key-value is compacted.
    #[must_use]
    pub fn previous(&self, key: &[u8], revision: Revision) -> Option<Revision> {
        // Checks the replicated compact revision instead of the index. Members remove compacted rows at different
        // times, but must all give the same answer.
        if revision.main - 1 < self.compact_revision() {
            return None;
        }
        let history = self.index.get(key)?;
        let creates = |seen: Seen| seen.create_revision == revision.main;
        if history.seen_at(revision).is_some_and(creates) {
            return None;
        }
        let before = Revision { main: revision.main - 1, sub: i64::MAX };
        history.seen_at(before).map(|seen| seen.revision)
    }

    /// Applies a committed command for its requester. `rows` must contain the rows that
    /// [`rows_needed`](Self::rows_needed) returned for this command and state.
    pub fn apply(&mut self, by: &Requester, command: &Command, rows: &dyn Rows) -> Applied {
        if let Err(rejection) = self.check_permitted(by, command) {
            return self.rejected(rejection.into());
        }
        if let Err(rejection) = self.alarms.admit(command) {
            return self.rejected(rejection);
        }
        match command {
            Command::Put(put) => self.put(put, rows),
            Command::DeleteRange(delete) => self.delete_range(delete, rows),
            Command::Txn(txn) => self.txn(txn, rows),
            Command::Compact(compact) => self.compact(*compact),
            Command::SetMember(member) => match command.as_check() {
                Some(id) => self.begin_check(id, member),
                None => self.set_member(member),
            },
            Command::Auth(command) => self.change_auth(command),
            Command::Alarm(alarm) => self.alarm(*alarm),
            Command::Lease(lease) => self.apply_lease(lease, rows),
            Command::Cluster(command) => self.change_cluster(*command),
        }
    }

    /// Executes a read-only transaction. `rows` must contain the same rows as for [`apply`](Self::apply).
    pub fn read_txn(&self, txn: &Txn, rows: &dyn Rows) -> Result<TxnOutcome, Rejection> {
        assert!(txn.is_read_only(), "a transaction that writes has to be applied");
        let plan = txn::decide(txn, &self.index, rows);
        txn::check(self, &plan)?;
        Ok(txn::read(&plan, &self.index, rows))
    }

    fn put(&mut self, put: &Put, rows: &dyn Rows) -> Applied {
        if let Err(rejection) = self.check_put(put) {
            return self.rejected(rejection);
        }
        let mut write = self.write(rows);
        let outcome = write.put(put);
        let effects = write.into_effects();
        self.written(Outcome::Put(outcome), effects)
    }

    fn delete_range(&mut self, delete: &DeleteRange, rows: &dyn Rows) -> Applied {
        let mut write = self.write(rows);
        let outcome = write.delete_range(delete);
        let effects = write.into_effects();
        self.written(Outcome::DeleteRange(outcome), effects)
    }

    fn txn(&mut self, txn: &Txn, rows: &dyn Rows) -> Applied {
        let plan = txn::decide(txn, &self.index, rows);
        if let Err(rejection) = txn::check(self, &plan) {
            return self.rejected(rejection);
        }
        self.index.warm(plan.keys_of_puts());
        let mut write = self.write(rows);
        let outcome = txn::execute(&plan, &mut write);
        let effects = write.into_effects();
        self.written(Outcome::Txn(outcome), effects)
    }

    fn compact(&mut self, compact: Compact) -> Applied {
        if compact.revision <= self.compact_revision() {
            return self.rejected(Rejection::Compacted);
        }
        if compact.revision > self.revision {
            return self.rejected(Rejection::FutureRevision);
        }
        let span =
            HashSpan { compact_revision: self.compact_revision(), revision: compact.revision };
        let owed = self.hashes.owe(span);
        self.compaction.schedule(compact.revision);
        self.digest.compaction(compact.revision);
        let value = encode_revision(compact.revision);
        let changes = vec![Change::SetMeta { key: MetaKey::Compacted, value }, owed];
        self.applied(Outcome::Compact, Vec::new(), changes)
    }

    fn set_member(&mut self, member: &MemberAttributes) -> Applied {
        let changes = self.cluster.set_member(member, &mut self.digest);
        self.applied(Outcome::SetMember, Vec::new(), changes)
    }

    fn begin_check(&mut self, id: u64, check: &MemberAttributes) -> Applied {
        self.digest = Digest::restore(id);
        let changes = self.set_local_attributes(check);
        self.applied(Outcome::SetMember, Vec::new(), changes)
    }

    /// Stores attributes without adding them to the digest.
    pub(crate) fn set_local_attributes(&mut self, member: &MemberAttributes) -> Vec<Change> {
        self.cluster.store_member(member)
    }

    fn change_auth(&mut self, command: &AuthCommand) -> Applied {
        let changes = match self.auth.apply(command) {
            Ok(changes) => changes,
            Err(rejection) => return self.rejected(rejection.into()),
        };
        for change in &changes {
            match change {
                Change::SetMeta { key, value } => self.digest.meta(&key.encode(), Some(value)),
                Change::RemoveMeta { key } => self.digest.meta(&key.encode(), None),
                Change::Put { .. } | Change::Remove { .. } => {
                    unreachable!("auth changed a row: {change:?}")
                }
            }
        }
        self.applied(Outcome::Auth(self.auth.revision()), Vec::new(), changes)
    }

    fn change_cluster(&mut self, command: ClusterCommand) -> Applied {
        match self.cluster.apply(command, &mut self.digest) {
            Ok(changes) => self.applied(Outcome::Cluster, Vec::new(), changes),
            Err(rejection) => self.rejected(rejection),
        }
    }

    /// Checks a put outside a transaction. As in etcd, the lease is checked before the key here, but after the key
    /// inside a transaction.
    fn check_put(&self, put: &Put) -> Result<(), Rejection> {
        self.check_lease(put.lease)?;
        let keeps_something = put.ignore_value || put.ignore_lease;
        if keeps_something && self.index.latest(&put.key).is_none() {
            return Err(Rejection::KeyNotFound);
        }
        Ok(())
    }

    /// Checks that the lease exists; 0 means no lease.
    pub(crate) fn check_lease(&self, lease: i64) -> Result<(), Rejection> {
        if lease == 0 || self.leases.get(lease).is_some() {
            Ok(())
        } else {
            Err(Rejection::LeaseNotFound)
        }
    }

    pub(crate) fn write<'a>(&'a mut self, rows: &'a dyn Rows) -> Write<'a> {
        Write::new(&mut self.index, &mut self.leases, rows, self.revision)
    }

    pub(crate) fn written(&mut self, outcome: Outcome, effects: Effects) -> Applied {
        let Effects { events, mut changes, others } = effects;
        if !changes.is_empty() {
            self.revision += 1;
            assert_eq!(self.index.newest(), self.revision, "one write is one revision");
            self.digest.revision(self.revision);
            for change in &changes {
                if let Change::Put { row, .. } = change {
                    self.digest.row(row);
                }
            }
            let value = encode_revision(self.revision);
            changes.push(Change::SetMeta { key: MetaKey::Revision, value });
        }
        changes.extend(others);
        self.applied(outcome, events, changes)
    }

    pub(crate) fn digest_alarm(&mut self, command: AlarmCommand) {
        let (is_active, alarm) = match command {
            AlarmCommand::Activate(alarm) => (true, alarm),
            AlarmCommand::Deactivate(alarm) => (false, alarm),
        };
        self.digest.alarm(is_active, alarm.kind.tag(), alarm.member);
    }

    /// Builds the result of an accepted command. Appends the new digest to `changes`, unless the command changed
    /// nothing.
    pub(crate) fn applied(
        &self,
        outcome: Outcome,
        events: Vec<Event>,
        mut changes: Vec<Change>,
    ) -> Applied {
        if !changes.is_empty() {
            let value = encode_digest(self.digest());
            changes.push(Change::SetMeta { key: MetaKey::Digest, value });
        }
        Applied { revision: self.revision, outcome: Ok(outcome), events, changes }
    }

    pub(crate) fn rejected(&self, rejection: Rejection) -> Applied {
        Applied {
            revision: self.revision,
            outcome: Err(rejection),
            events: Vec::new(),
            changes: Vec::new(),
        }
    }
}
