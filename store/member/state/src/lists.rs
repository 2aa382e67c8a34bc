//! Reads the lists of a transaction from the history, after the transaction has run without them.

use detcd_budget::{Account, Charge};
use detcd_machine::{List, Outcome, Range, RangeReader, SortTarget, Txn, TxnOp};
use detcd_runtime::Runtime;

use super::read::{ATTEMPTS_MAX, Pin, Read, SOURCE_BYTES};
use super::value_sort::{SORTED_ROW_BYTES, limit_of};
use super::{Answer, ChargedRange, Delivery, ReadError, State};

/// The memory of a list and of its response, besides the keys.
const LIST_BYTES: usize = 1 << 10;

/// Keeps the history that the lists of a transaction will need.
pub struct ListReader<'a, R: Runtime> {
    state: &'a State<R>,
    account: &'a Account,
    _pin: Pin<'a, R>,
}

impl<R: Runtime> State<R> {
    /// Call this before `txn` runs. A write waits for room, and fails if the keys of its lists would not even fit
    /// alone, because it is too late for a refusal afterwards.
    pub async fn list_reader<'a>(
        &'a self,
        txn: &Txn,
        account: &'a Account,
    ) -> Result<ListReader<'a, R>, ReadError> {
        let ranges = Vec::from_iter(txn.operations().into_iter().filter_map(TxnOp::listed_range));
        if !txn.is_read_only()
            && self.charge_keys(&ranges, account, &mut account.result()).await.is_err()
        {
            let (chosen, mut room) =
                (self.chosen_operations(txn, account).await?, account.result());
            let chosen = Vec::from_iter(chosen.iter().filter_map(TxnOp::listed_range));
            while let Err(error) = self.charge_keys(&chosen, account, &mut room).await {
                let ReadError::Exhausted(_) = error else { return Err(error) };
                account.wait_for_room(&mut room).await?;
            }
        }
        let oldest = ranges.iter().map(|it| it.revision).filter(|revision| *revision > 0).min();
        let core = self.read_core();
        let readable = oldest.unwrap_or(i64::MAX).max(core.machine.compact_revision());
        let pin = self.pin(readable.min(core.machine.revision()));
        Ok(ListReader { state: self, account, _pin: pin })
    }

    /// The operations of the branches that `txn` would take on this member now, in any order. Writes that this member
    /// has not applied yet can still change the choice.
    async fn chosen_operations(
        &self,
        txn: &Txn,
        account: &Account,
    ) -> Result<Vec<TxnOp>, ReadError> {
        let (mut open, mut chosen) = (vec![txn], Vec::new());
        while let Some(txn) = open.pop() {
            let condition = Txn { compare: txn.compare.clone(), ..Txn::default() };
            let answer = self.read_txn_for(&condition, account, &mut account.result()).await?;
            let branches = match answer {
                Some(Answer { outcome: Ok(Outcome::Txn(it)), .. }) if it.succeeded => {
                    [&txn.success[..], &[]]
                }
                Some(_) => [&txn.failure[..], &[]],
                // The compared keys change all the time.
                None => [&txn.success[..], &txn.failure],
            };
            for op in branches.into_iter().flatten() {
                match op {
                    TxnOp::Txn(nested) => open.push(nested),
                    op => chosen.push(op.clone()),
                }
            }
        }
        Ok(chosen)
    }

    /// Charges what reading the `ranges` would take now, besides their values.
    async fn charge_keys(
        &self,
        ranges: &[Range],
        account: &Account,
        charge: &mut Charge,
    ) -> Result<(), ReadError> {
        let epoch = self.settled().await;
        for range in ranges {
            charge.grow(LIST_BYTES + SOURCE_BYTES)?;
            // Applying the transaction reports an unreadable revision.
            let Ok(reader) = self.with_machine(|it| RangeReader::new(it, range)) else { continue };
            let (mut reader, earlier) = (reader.with_values(), charge.bytes());
            self.select(&mut reader, None, (account, charge), epoch).await?;
            if range.sort_target == SortTarget::Value {
                let (keys, peak) = (reader.selected_count(), charge.bytes());
                charge.grow(keys * SORTED_ROW_BYTES)?;
                charge.set(earlier + (peak - earlier) / keys.max(1) * keys.min(limit_of(range)));
            }
        }
        Ok(())
    }
}

impl<R: Runtime> ListReader<'_, R> {
    /// The lists share one charge, so that none waits for memory while it holds that of another. Deferred key-values
    /// arrive in the order of the lists, and only after the earlier lists were dropped.
    pub async fn read(self, lists: &[&List]) -> Result<(Vec<ChargedRange>, Charge), ReadError> {
        let mut charge = self.account.result();
        if lists.is_empty() {
            return Ok((Vec::new(), charge));
        }
        for _ in 0..ATTEMPTS_MAX {
            match self.try_read(lists, &mut charge).await {
                Ok(Some(reads)) => return Ok((self.state.deliver(reads, &mut charge), charge)),
                Ok(None) => charge.set(0),
                Err(ReadError::Exhausted(_)) => self.account.wait_for_room(&mut charge).await?,
                Err(error) => return Err(error),
            }
        }
        Err(ReadError::Replaced)
    }

    /// `None` if a snapshot replaced the state during the read.
    async fn try_read(
        &self,
        lists: &[&List],
        charge: &mut Charge,
    ) -> Result<Option<Vec<Read<R>>>, ReadError> {
        let &Self { state, account, .. } = self;
        let (_place, _room) = (account.begin_range().await, account.reserve(0).await);
        let delivery = if account.is_unlimited() { Delivery::Whole } else { Delivery::InParts };
        let (epoch, mut reads) = (state.settled().await, Vec::new());
        for list in lists {
            charge.grow(LIST_BYTES)?;
            let (reader, revision) = state.with_machine(|it| {
                RangeReader::of_list(it, list).map(|own| (own, it.revision()))
            })?;
            let terms = (account, delivery);
            let read =
                state.read_rows((reader, revision), &list.range, terms, charge, epoch).await?;
            let Some(read) = read.filter(|_| state.is_still(epoch)) else { return Ok(None) };
            reads.push(read);
        }
        Ok(Some(reads))
    }
}
