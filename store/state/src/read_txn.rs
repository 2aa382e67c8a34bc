//! Loads the rows of transactions within the memory budget.

use std::collections::{BTreeMap, BTreeSet};

use detcd_budget::{Account, Charge};
use detcd_machine::{Command, DeleteRange, Outcome, Range, Revision, Row, Txn, TxnOp};
use detcd_runtime::Runtime;

use super::apply::Fetched;
use super::{Answer, ReadError, State};

/// The memory of a row or of its message, besides the key and the value.
const ROW_OVERHEAD_BYTES: usize = 200;
/// The memory of a deleted key until its commit: its event, its change and its tombstone.
const DELETION_BYTES: usize = 600;

impl<R: Runtime> State<R> {
    /// Executes a read-only transaction and returns the result with its revision. Starts over if a concurrent write
    /// changes the transaction's keys while their rows are being fetched. Returns `None` if that happens on every
    /// attempt.
    pub async fn read_txn(&self, txn: &Txn) -> Result<Option<Answer>, ReadError> {
        self.read_txn_for(txn, &Account::default(), &mut Charge::default()).await
    }

    /// Like [`Self::read_txn`], but counts the rows in `charge`, and waits for room.
    pub async fn read_txn_for(
        &self,
        txn: &Txn,
        account: &Account,
        charge: &mut Charge,
    ) -> Result<Option<Answer>, ReadError> {
        loop {
            let answer = self.try_read_txn(txn, account, charge).await;
            if !matches!(answer, Err(ReadError::Exhausted(_))) {
                charge.settle();
                return answer;
            }
            Box::pin(account.wait_for_room(charge)).await?;
        }
    }

    async fn try_read_txn(
        &self,
        txn: &Txn,
        account: &Account,
        charge: &mut Charge,
    ) -> Result<Option<Answer>, ReadError> {
        let (_range, _room) = (account.begin_range().await, account.reserve(0).await);
        self.charge_keys(txn, charge).await?;
        let command = Command::Txn(txn.clone());
        let mut rows = BTreeMap::new();
        let mut epoch = self.settled().await;
        for _ in 0..self.sizes().txn_attempts {
            let missing: Vec<Revision> = {
                let core = self.read_core();
                if core.epoch == epoch {
                    let mut needed = core.machine.rows_needed(&command);
                    needed.retain(|revision| !rows.contains_key(revision));
                    if needed.is_empty() {
                        let outcome = core.machine.read_txn(txn, &Fetched { rows });
                        let revision = core.machine.revision();
                        let outcome = outcome.map(Outcome::Txn);
                        if let Ok(outcome) = &outcome {
                            self.meter.count(outcome, &[]);
                        }
                        return Ok(Some(Answer { revision, outcome }));
                    }
                    needed
                } else {
                    rows.clear();
                    Vec::new()
                }
            };
            // Writes that are applied during this fetch may change which rows the transaction needs. The next iteration
            // checks again and fetches the missing ones.
            self.load(&missing, account, charge, |step| rows.extend(step)).await?;
            if !self.is_still(epoch) {
                rows.clear();
                epoch = self.settled().await;
            }
        }
        Ok(None)
    }

    /// Charges for the rows that a transaction would load now. Applying a command cannot fail, so a command must
    /// wait for its memory before it is proposed.
    pub async fn charge_rows(&self, txn: Txn, account: &Account) -> Result<Charge, ReadError> {
        let mut charge = account.result();
        loop {
            let charged = self.try_charge_rows(&txn, account, &mut charge).await;
            if !matches!(charged, Err(ReadError::Exhausted(_))) {
                charge.settle();
                return charged.map(|()| charge);
            }
            account.wait_for_room(&mut charge).await?;
        }
    }

    async fn try_charge_rows(
        &self,
        txn: &Txn,
        account: &Account,
        charge: &mut Charge,
    ) -> Result<(), ReadError> {
        let _range = account.begin_range().await;
        self.charge_keys(txn, charge).await?;
        // The leader sends a follower the outcome as one message, so rows count each time they are returned.
        let needed = |txn| self.with_machine(|machine| machine.rows_needed(&Command::Txn(txn)));
        let mut others = needed(txn.clone());
        for range in [ranges(txn), repeated_gets(txn)].concat() {
            let own = needed(Txn { success: vec![TxnOp::Range(range.clone())], ..Txn::default() });
            if !range.range_end.is_empty() {
                others.retain(|revision| own.binary_search(revision).is_err());
            }
            self.load(&own, account, charge, drop).await?;
        }
        self.load(&others, account, charge, drop).await
    }

    /// Charges for the keys that the ranges return, even those that need no rows. The current count is cheap, and
    /// a range at an older revision is charged for its rows.
    async fn charge_keys(&self, txn: &Txn, charge: &mut Charge) -> Result<(), ReadError> {
        for range in ranges(txn) {
            let current = Range { count_only: true, revision: 0, ..range.clone() };
            let count = Box::pin(self.unmetered_range(&current)).await?.count;
            let keys = if range.limit > 0 { count.min(range.limit) } else { count };
            charge.grow(keys as usize * ROW_OVERHEAD_BYTES)?;
        }
        // A deletion without `prev_kv` is never refused, because it frees memory.
        for op in txn.operations() {
            if let TxnOp::DeleteRange(DeleteRange { key, range_end, prev_kv: true }) = op {
                let (key, range_end) = (key.clone(), range_end.clone());
                let current = Range { key, range_end, count_only: true, ..Range::default() };
                let count = Box::pin(self.unmetered_range(&current)).await?.count;
                charge.grow(count as usize * DELETION_BYTES)?;
            }
        }
        Ok(())
    }

    /// Passes the rows at the sorted `revisions` to `take`. Ends early if a row is gone.
    async fn load(
        &self,
        mut revisions: &[Revision],
        account: &Account,
        charge: &mut Charge,
        mut take: impl FnMut(BTreeMap<Revision, Row>),
    ) -> Result<(), ReadError> {
        charge.grow(revisions.len() * ROW_OVERHEAD_BYTES)?;
        while !revisions.is_empty()
            && let Some(rows) = self.storage.fetch_step(revisions, account).await?
        {
            let size = |row: &Row| match row {
                Row::Value(kv) => kv.key.len() + kv.value.len(),
                Row::Tombstone { key } => key.len(),
            };
            charge.grow(rows.values().map(size).sum())?;
            revisions = &revisions[rows.len()..];
            take(rows);
        }
        Ok(())
    }
}

/// The operations that may return many keys.
fn ranges(txn: &Txn) -> Vec<&Range> {
    let all = txn.operations().into_iter().filter_map(|op| match op {
        TxnOp::Range(range) if !range.range_end.is_empty() && !range.count_only => Some(range),
        _ => None,
    });
    all.collect()
}

/// The reads of a single key that an earlier operation reads too.
fn repeated_gets(txn: &Txn) -> Vec<&Range> {
    let mut seen = BTreeSet::new();
    let all = txn.operations().into_iter().filter_map(|op| match op {
        TxnOp::Range(get) if get.range_end.is_empty() && !seen.insert(&get.key) => Some(get),
        _ => None,
    });
    all.collect()
}
