//! Loads the rows of transactions within the memory budget.

use std::collections::{BTreeMap, BTreeSet};

use detcd_budget::{Account, Charge};
use detcd_machine::{Command, Outcome, Range, Revision, Row, Txn, TxnOp};
use detcd_runtime::Runtime;

use super::apply::Fetched;
use super::{Answer, ReadError, State};

/// The memory of a row or of its message, besides the key and the value.
const ROW_OVERHEAD_BYTES: usize = 200;

impl<R: Runtime> State<R> {
    /// Executes a read-only transaction and returns the result with its revision. Starts over if a concurrent write
    /// changes the transaction's keys while their rows are being fetched. Returns `None` if that happens on every
    /// attempt.
    pub async fn read_txn(&self, txn: &Txn) -> Result<Option<Answer>, ReadError> {
        self.read_txn_for(txn, &Account::default(), &mut Charge::default()).await
    }

    /// Like [`Self::read_txn`], but adds the rows to `charge`.
    pub async fn read_txn_for(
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

    /// Charges for the rows that a transaction would load now. Applying a command cannot fail, so a command that needs
    /// too much memory must be refused before it is proposed.
    pub async fn charge_rows(&self, txn: Txn, account: &Account) -> Result<Charge, ReadError> {
        let (_range, mut charge) = (account.begin_range().await, account.result());
        self.charge_keys(&txn, &mut charge).await?;
        // Several ranges may return the same rows, so each range counts by itself.
        let needed = |txn| self.with_machine(|machine| machine.rows_needed(&Command::Txn(txn)));
        let mut others = needed(txn.clone());
        for range in [ranges(&txn), repeated_gets(&txn)].concat() {
            let own = needed(Txn { success: vec![TxnOp::Range(range.clone())], ..Txn::default() });
            if !range.range_end.is_empty() {
                others.retain(|revision| own.binary_search(revision).is_err());
            }
            self.load(&own, account, &mut charge, drop).await?;
        }
        self.load(&others, account, &mut charge, drop).await?;
        Ok(charge)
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
            // The response is a second copy.
            charge.grow(2 * rows.values().map(size).sum::<usize>())?;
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
