//! Computes the hashes of checks, and keeps the fingerprints of recent entries for comparisons with other members.

use std::collections::VecDeque;

use detcd_machine::{Fingerprint, HashSpan, Machine};
use detcd_runtime::Runtime;

use super::State;

/// A member that lags by more entries is compared when it has caught up.
const RECENT_MAX: usize = 4096;

/// Changes together with the machine.
#[derive(Debug)]
pub(super) struct Fingerprints {
    /// The digests after the newest entries, without gaps, up to the last applied entry. None is older than the last
    /// check.
    digests: VecDeque<u64>,
    /// A copy of [`Machine::last_check`].
    check: Option<(u64, u64)>,
    pending: Option<Pending>,
    /// The index of the last check whose hash this process has computed; 0 for none.
    checked: u64,
    /// The index of the last entry that raised or repeated a CORRUPT alarm; 0 for none.
    pub(super) alarmed: u64,
}

/// A check whose rows are not hashed yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Pending {
    id: u64,
    index: u64,
    span: HashSpan,
    metadata: u64,
}

impl Fingerprints {
    pub(super) fn of(machine: &Machine) -> Self {
        let mut digests = VecDeque::with_capacity(RECENT_MAX);
        digests.push_back(machine.digest());
        Self { digests, check: machine.last_check(), pending: None, checked: 0, alarmed: 0 }
    }

    /// Call this before [`Self::applied`].
    pub(super) fn begin_check(&mut self, id: u64, index: u64, machine: &Machine) {
        let span =
            HashSpan { compact_revision: machine.compact_revision(), revision: machine.revision() };
        self.pending = Some(Pending { id, index, span, metadata: machine.metadata_digest() });
        self.check = None;
        self.digests.clear();
    }

    pub(super) fn applied(&mut self, digest: u64) {
        if self.digests.len() == RECENT_MAX {
            self.digests.pop_front();
        }
        self.digests.push_back(digest);
    }

    /// The revision whose rows compaction must keep for the pending check.
    pub(super) fn pinned(&self) -> Option<i64> {
        self.pending.map(|pending| pending.span.compact_revision)
    }

    /// The fingerprints from `age` entries before the last one backwards.
    fn before(&self, age: u64) -> impl Iterator<Item = Fingerprint> {
        let digests = self.digests.iter().rev().skip(usize::try_from(age).unwrap_or(usize::MAX));
        digests.map_while(|digest| {
            self.check.map(|(check, hash)| Fingerprint { check, value: hash ^ digest })
        })
    }
}

/// How far a member is with its checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckProgress {
    /// The member has no hash for the last check, and cannot compute it any more.
    Missing,
    Hashing,
    /// `index` is 0 if the hash stems from an earlier process or from a snapshot.
    Done {
        index: u64,
    },
}

impl<R: Runtime> State<R> {
    pub fn check_progress(&self) -> CheckProgress {
        match self.read_core().fingerprints {
            Fingerprints { pending: Some(_), .. } => CheckProgress::Hashing,
            Fingerprints { check: None, .. } => CheckProgress::Missing,
            Fingerprints { checked: index, .. } => CheckProgress::Done { index },
        }
    }

    /// The index of the last entry that raised or repeated a CORRUPT alarm. A restart or a snapshot resets it to 0.
    pub fn last_corrupt_alarm(&self) -> u64 {
        self.read_core().fingerprints.alarmed
    }

    /// The fingerprint after the entry at `index`; `None` unless that entry is recent and its check is done.
    pub fn fingerprint(&self, index: u64) -> Option<Fingerprint> {
        let core = self.read_core();
        core.fingerprints.before(core.last_applied.position.index.checked_sub(index)?).next()
    }

    /// The values of all known fingerprints from `index` backwards.
    pub fn fingerprints_up_to(&self, index: u64) -> Vec<u64> {
        let core = self.read_core();
        let age = core.last_applied.position.index.checked_sub(index).unwrap_or(u64::MAX);
        core.fingerprints.before(age).map(|it| it.value).collect()
    }

    /// Computes the hash for each check, and then calls `done`. Runs until the member stops or its disk fails.
    pub async fn run_checks(&self, done: impl Fn()) {
        loop {
            let epoch = self.settled().await;
            let Some(pending) = self.read_core().fingerprints.pending else {
                self.check_begun.notified().await;
                continue;
            };
            // The storage reports its own failure, which stops the member.
            let Ok(rows) = self.hash_span(pending.span, epoch).await else { return };
            if rows.is_some_and(|rows| self.finish_check(pending, rows, epoch)) {
                done();
            }
        }
    }

    /// Returns false if a later check or a snapshot has made the hash useless.
    fn finish_check(&self, pending: Pending, rows: u32, epoch: u64) -> bool {
        let mut core = self.write_core();
        if core.epoch != epoch || core.fingerprints.pending != Some(pending) {
            return false;
        }
        let Pending { id, index, span, metadata } = pending;
        let revisions = [span.compact_revision, span.revision].map(i64::to_be_bytes);
        let hash = metadata ^ u64::from(crc32c::crc32c_append(rows, revisions.as_flattened()));
        let changes = core.machine.checked(id, hash);
        self.storage.stage(core.last_applied.clone(), changes);
        let fingerprints = &mut core.fingerprints;
        (fingerprints.check, fingerprints.pending, fingerprints.checked) =
            (Some((id, hash)), None, index);
        true
    }
}
