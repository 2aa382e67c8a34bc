//! Loads the rows of transactions within the memory budget.

use std::collections::BTreeMap;

use detcd_budget::{Account, Charge};
use detcd_machine::{Command, ComparedValues, Outcome, Revision, Row, Txn};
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
        let (command, compared) = (Command::Txn(txn.clone()), ComparedValues::of(txn));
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
            let keep = |step| rows.extend(step);
            self.load((&missing, compared.as_ref()), account, charge, keep).await?;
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
        let needed = self.with_machine(|machine| machine.rows_needed(&Command::Txn(txn.clone())));
        let _range = if needed.is_empty() { None } else { account.begin_range().await };
        self.load((&needed, ComparedValues::of(txn).as_ref()), account, charge, drop).await
    }

    /// The size of the few rows that `command` would load now.
    pub async fn value_bytes(
        &self,
        command: &Command,
        account: &Account,
    ) -> Result<usize, ReadError> {
        let needed = self.with_machine(|machine| machine.rows_needed(command));
        let (_room, mut size) = (account.reserve(self.bytes_per_value()).await, Charge::default());
        self.load((&needed, None), &Account::default(), &mut size, drop).await?;
        Ok(size.bytes())
    }

    /// Passes the rows at the sorted `revisions` to `take`, or their substitutes. Ends early if a row is gone.
    async fn load(
        &self,
        (mut revisions, compared): (&[Revision], Option<&ComparedValues>),
        account: &Account,
        charge: &mut Charge,
        mut take: impl FnMut(BTreeMap<Revision, Row>),
    ) -> Result<(), ReadError> {
        charge.grow(revisions.len() * ROW_OVERHEAD_BYTES)?;
        while !revisions.is_empty()
            && let Some(mut rows) = self.storage.fetch_step(revisions, account).await?
        {
            for row in rows.values_mut() {
                match (compared.and_then(|it| it.substitute(row)), &*row) {
                    (Some(substitute), _) => *row = substitute,
                    (None, Row::Value(kv)) => charge.grow(kv.key.len() + kv.value.len())?,
                    (None, Row::Tombstone { key }) => charge.grow(key.len())?,
                }
            }
            revisions = &revisions[rows.len()..];
            take(rows);
        }
        Ok(())
    }
}
