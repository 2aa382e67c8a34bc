//! Records which members' disks are lost or damaged, which of these members must refuse to start, and which stay down.

use std::collections::BTreeSet;

use super::shared::Shared;

/// The records of lost and damaged disks. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Disks(Shared<Records>);

#[derive(Debug, Default)]
struct Records {
    lost: BTreeSet<usize>,
    damaged: BTreeSet<usize>,
    misdirected: BTreeSet<usize>,
    must_refuse: BTreeSet<(usize, u64)>,
    left_down: BTreeSet<usize>,
}

impl Disks {
    /// Whether the member lost its disk. Such a member cannot return and must be replaced.
    pub(super) fn is_lost(&self, member: usize) -> bool {
        self.0.lock().lost.contains(&member)
    }

    pub(super) fn lose(&self, member: usize) {
        self.0.lock().lost.insert(member);
    }

    /// Whether the data on the member's disk is unreliable.
    pub(super) fn is_damaged(&self, member: usize) -> bool {
        let records = self.0.lock();
        records.damaged.contains(&member) || records.misdirected.contains(&member)
    }

    pub(super) fn damage(&self, member: usize) {
        self.0.lock().damaged.insert(member);
    }

    /// Records that a misdirected write is planned.
    pub(super) fn misdirect(&self, member: usize) {
        self.0.lock().misdirected.insert(member);
    }

    /// Records that a planned misdirected write did not happen.
    pub(super) fn was_not_misdirected(&self, member: usize) {
        self.0.lock().misdirected.remove(&member);
    }

    /// Records that the member's start with the number `incarnation` must fail, because its log has a gap.
    pub(super) fn must_refuse(&self, member: usize, incarnation: u64) {
        self.0.lock().must_refuse.insert((member, incarnation));
    }

    /// The `(member, incarnation)` pairs recorded by `must_refuse`.
    pub(super) fn all_that_must_refuse(&self) -> BTreeSet<(usize, u64)> {
        self.0.lock().must_refuse.clone()
    }

    /// Records that the member stays down, because it cannot detect that its log lost data.
    pub(super) fn leave_down(&self, member: usize) {
        self.0.lock().left_down.insert(member);
    }

    /// The number of members that stay down because they cannot detect that their logs lost data.
    pub(super) fn left_down(&self) -> u64 {
        self.0.lock().left_down.len() as u64
    }
}
