//! Records which members' disks are lost or damaged, which of these members must refuse to start, and which stay down.

use std::collections::BTreeSet;

use crate::run::shared::Shared;

/// The records of lost and damaged disks. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct DiskDamage(Shared<Records>);

#[derive(Debug, Default)]
struct Records {
    lost: BTreeSet<usize>,
    damaged: BTreeSet<usize>,
    /// The damaged members that may be unable to fetch the damaged data.
    beyond_blocks: BTreeSet<usize>,
    misdirected: BTreeSet<usize>,
    must_refuse: BTreeSet<(usize, u64)>,
    left_down: BTreeSet<usize>,
}

impl DiskDamage {
    /// Whether the member lost its disk. Such a member must repair itself or be replaced.
    pub(crate) fn is_lost(&self, member: usize) -> bool {
        self.0.lock().lost.contains(&member)
    }

    pub(crate) fn lose(&self, member: usize) {
        self.0.lock().lost.insert(member);
    }

    pub(crate) fn has_rejoined(&self, member: usize) {
        self.0.lock().lost.remove(&member);
    }

    /// Whether the data on the member's disk is unreliable.
    pub(crate) fn is_damaged(&self, member: usize) -> bool {
        let records = self.0.lock();
        records.damaged.contains(&member) || records.misdirected.contains(&member)
    }

    /// `has_copies` tells whether the other members can supply the damaged rows.
    pub(crate) fn damage(&self, member: usize, has_copies: bool) {
        let mut records = self.0.lock();
        records.damaged.insert(member);
        records.beyond_blocks.extend((!has_copies).then_some(member));
    }

    pub(crate) fn has_only_damaged_blocks(&self, member: usize) -> bool {
        let Records { lost, damaged, beyond_blocks, misdirected, .. } = &*self.0.lock();
        damaged.contains(&member)
            && [lost, beyond_blocks, misdirected].iter().all(|it| !it.contains(&member))
    }

    /// Records that a misdirected write is planned.
    pub(crate) fn misdirect(&self, member: usize) {
        self.0.lock().misdirected.insert(member);
    }

    /// Records that a planned misdirected write did not happen.
    pub(crate) fn was_not_misdirected(&self, member: usize) {
        self.0.lock().misdirected.remove(&member);
    }

    /// Records that the member's start with the number `incarnation` must fail, because its log has a gap.
    pub(crate) fn must_refuse(&self, member: usize, incarnation: u64) {
        self.0.lock().must_refuse.insert((member, incarnation));
    }

    /// The `(member, incarnation)` pairs recorded by `must_refuse`.
    pub(crate) fn all_that_must_refuse(&self) -> BTreeSet<(usize, u64)> {
        self.0.lock().must_refuse.clone()
    }

    /// Records that the member stays down, because it cannot detect that its log lost data.
    pub(crate) fn leave_down(&self, member: usize) {
        self.0.lock().left_down.insert(member);
    }

    /// The number of members that stay down because they cannot detect that their logs lost data.
    pub(crate) fn left_down(&self) -> u64 {
        self.0.lock().left_down.len() as u64
    }
}
