//! Grows a key index to four levels, and shrinks it again. Counts and pages must match a model at recent revisions.

use std::ops::Range as Numbers;

use bytes::Bytes;
use detcd_machine::*;
use futures_util::FutureExt;

use super::lives::{verify, working};
use super::stored_machine::StoredMachine;
use crate::dice::Dice;
use crate::run::operator::drills::lab::{Experiment, settings};
use crate::run::operator::mistakes::Checked;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "large indexes",
    settings: |_| settings(1, |_| {}),
    perform: |lab| async move { Trial::new(lab.dice.clone()).perform() }.boxed(),
};

/// From 20,000 keys on, the index loads nodes into the processor's cache before it searches.
const KEYS: usize = 21_000;
const BATCH: usize = 1_500;

struct Trial {
    member: StoredMachine,
    dice: Dice,
    /// Sorted. The last key only ends ranges.
    keys: Vec<Bytes>,
    /// The revisions at which each key exists.
    lives: Vec<Numbers<i64>>,
}

impl Trial {
    fn new(mut dice: Dice) -> Self {
        let prefix = vec![b'p'; *dice.pick(&[7, 300, 300])];
        let key = |number: usize| [&prefix[..], &(number as u16).to_be_bytes()].concat().into();
        let keys = (0..=KEYS).map(key).collect();
        Self { member: StoredMachine::default(), dice, keys, lives: vec![0..0; KEYS] }
    }

    fn perform(mut self) -> Checked {
        // Each stride is coprime to the number of keys. The first two give the ascending and the descending order.
        let stride = *self.dice.pick(&[1, KEYS - 1, 11, 7_919]);
        for first in (0..KEYS).step_by(BATCH) {
            self.put((first..first + BATCH).map(|place| place * stride % KEYS).collect())?;
            self.read()?;
        }
        for length in [1, 40, 700, 5_000, 20, 9_000, 300, 16_000, KEYS - 3, KEYS] {
            let first = self.dice.index(KEYS - length + 1);
            self.delete(first..first + length)?;
            self.read()?;
            if length > 5_000 {
                self.compact()?;
                self.read()?;
            }
        }
        Ok(())
    }

    fn apply(&mut self, command: &Command) -> Checked<Outcome> {
        working("a command", self.member.apply(&Requester::Anonymous, command))
    }

    fn put(&mut self, numbers: Vec<usize>) -> Checked {
        let put = |it: &usize| TxnOp::Put(Put { key: self.keys[*it].clone(), ..Put::default() });
        let success = numbers.iter().map(put).collect();
        self.apply(&Command::Txn(Txn { success, ..Txn::default() }))?;
        let revision = self.member.machine.revision();
        numbers.into_iter().for_each(|number| self.lives[number] = revision..i64::MAX);
        Ok(())
    }

    fn delete(&mut self, numbers: Numbers<usize>) -> Checked {
        let (key, range_end) = (self.keys[numbers.start].clone(), self.keys[numbers.end].clone());
        self.apply(&Command::DeleteRange(DeleteRange { key, range_end, prev_kv: false }))?;
        let revision = self.member.machine.revision();
        self.lives[numbers].iter_mut().for_each(|life| life.end = life.end.min(revision));
        Ok(())
    }

    fn compact(&mut self) -> Checked {
        // A compaction keeps the deletions of its own revision, so this put comes after them.
        self.apply(&Command::Put(Put { key: "other".into(), ..Put::default() }))?;
        self.apply(&Command::Compact(Compact { revision: self.member.machine.revision() }))?;
        let keys_max = *self.dice.pick(&[33, 1_000, KEYS]);
        while self.member.compact(keys_max) {}
        if self.dice.percent(20) {
            working("a restart", self.member.restart())?;
        }
        let live = 1 + self.lives.iter().filter(|life| life.end == i64::MAX).count();
        let kept = (self.member.machine.key_count(), self.member.rows.len());
        verify(kept == (live, live), || format!("{live} keys keep (entries, rows) {kept:?}"))
    }

    fn read(&mut self) -> Checked {
        for age in [0, 0, 1, 2, 4] {
            let machine = &self.member.machine;
            let revision = (machine.revision() - age).max(machine.compact_revision()).max(1);
            let first = self.dice.index(KEYS);
            let end = KEYS.min(first + *self.dice.pick(&[1, 50, 1_500]));
            let is_descending = self.dice.percent(50);
            let range = Range {
                key: self.keys[first].clone(),
                range_end: self.keys[end].clone(),
                limit: 3,
                revision,
                sort_order: if is_descending { SortOrder::Descend } else { SortOrder::Ascend },
                ..Range::default()
            };
            let mut due: Vec<_> =
                (first..end).filter(|it| self.lives[*it].contains(&revision)).collect();
            if is_descending {
                due.reverse();
            }
            let txn = Txn { success: vec![TxnOp::Range(range)], ..Txn::default() };
            let outcome = self.apply(&Command::Txn(txn))?;
            let is_right = |page: &RangeOutcome| {
                (page.count as usize, page.more) == (due.len(), due.len() > 3)
                    && page
                        .kvs
                        .iter()
                        .map(|kv| &kv.key)
                        .eq(due.iter().take(3).map(|it| &self.keys[*it]))
            };
            let holds = matches!(&outcome, Outcome::Txn(txn)
                if matches!(&txn.responses[..], [Outcome::Range(page)] if is_right(page)));
            verify(holds, || {
                format!("{} keys of {first}..{end} at {revision} give {outcome:?}", due.len())
            })?;
        }
        Ok(())
    }
}
