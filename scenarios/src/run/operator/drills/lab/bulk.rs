//! Compares a store with thousands of keys and dozens of watchers with a model.
//!
//! The trees of the key index and of the watchers get several levels only at this size. The model also knows which
//! rows must be stored, and their hash.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::Bytes;
use detcd_api::etcdserverpb::range_request::SortOrder;
use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use detcd_node::etcd_format::SnapshotContent;
use detcd_node::grpc::Channel;
use futures_util::FutureExt;
use futures_util::future::try_join;

use super::key_history::KeyHistory;
use super::{Experiment, Lab, compact, defragment, settings};
use crate::run::operator::drills::requests::{answer, download_snapshot, refused, succeed};
use crate::run::operator::drills::watches::Conversation;
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "many keys",
    settings: |dice| {
        settings(1, |config| {
            config.sizes.chunk_rows = *dice.pick(&[8, 50, 1_000]);
            config.sizes.chunk_bytes = *dice.pick(&[4 << 10, 1 << 20]);
            config.sizes.compaction_rows = *dice.pick(&[0, 0, 20]);
            config.sizes.compaction_pause /= 10;
            config.sizes.row_cache_bytes = *dice.pick(&[0, 20 << 10, 1 << 20]);
            config.sizes.unsynced_bytes = *dice.pick(&[2 << 10, 1 << 20]);
        })
    },
    perform: |lab| perform(lab).boxed(),
};

const STEPS: usize = 40;
const WATCHERS: usize = 24;
/// The number of compactions whose hashes a member keeps.
const HASHES: usize = 10;
/// The index stores keys of more than 255 bytes in another way.
const PREFIX_BYTES: [usize; 4] = [1, 12, 30, 300];

struct Store {
    lab: Lab,
    client: Client<Channel>,
    model: KeyHistory,
    /// The drill numbers its keys from 0 to `size - 1`.
    size: u64,
    /// The answers of `HashKV` for the last compactions.
    hashes: VecDeque<(i64, u32)>,
    stream: Conversation,
    /// The range of each watcher, and the first revision that it has not reported.
    watchers: BTreeMap<i64, (Range<Bytes>, i64)>,
}

async fn perform(mut lab: Lab) -> Checked {
    let (client, size) = (lab.ready().await?, *lab.dice.pick(&[20, 150, 150, 1_600]));
    let (stream, model) = (Conversation::open(&client, None).await?, KeyHistory::new());
    let (hashes, watchers) = Default::default();
    let mut store = Store { lab, client, model, size, hashes, stream, watchers };
    store.fill().await?;
    for _ in 0..if size > 1_000 { STEPS / 2 } else { STEPS } {
        match store.lab.dice.weighted(&[6, 3, 4, 1, 6, 3, 2, 1]) {
            0 => store.put_some().await?,
            1 => store.overwrite_one().await?,
            2 => store.delete().await?,
            3 => store.fill().await?,
            4 => store.compact().await?,
            5 => store.replace_watchers().await?,
            6 => store.defragment().await?,
            _ => store.restart().await?,
        }
        store.check_events().await?;
        store.check_read().await?;
    }
    store.check_hashes().await
}

/// The order of the keys is that of their numbers.
fn key(number: u64, size: u64) -> Bytes {
    let part = (number * PREFIX_BYTES.len() as u64 / (size + 1)) as usize;
    let prefix = char::from(b'a' + part as u8).to_string().repeat(PREFIX_BYTES[part]);
    format!("{prefix}{number:04}{}", "-".repeat(number as usize % 11)).into()
}

impl Store {
    fn draw_range(&mut self, length_max: u64) -> Range<Bytes> {
        let start = self.lab.dice.below(self.size);
        let end = self.size.min(start + 1 + self.lab.dice.below(length_max));
        key(start, self.size)..key(end, self.size)
    }

    fn draw_revision(&mut self) -> i64 {
        let oldest = self.model.compacted.max(1);
        oldest + self.lab.dice.below((self.model.revision - oldest + 1) as u64) as i64
    }

    async fn put(&mut self, numbers: &[u64]) -> Checked {
        let keys: Vec<Bytes> = numbers.iter().map(|number| key(*number, self.size)).collect();
        let value = Bytes::from(self.model.revision.to_string());
        self.model.put(&keys, &value);
        let success = keys.into_iter().map(|key| PutRequest::new(key, value.clone()).into());
        let txn = TxnRequest { success: success.collect(), ..Default::default() };
        succeed("a transaction", self.client.kv().txn(txn)).await.map(drop)
    }

    async fn fill(&mut self) -> Checked {
        let mut numbers: Vec<u64> = (0..self.size).collect();
        if self.lab.dice.percent(60) {
            numbers = self.lab.dice.shuffled(numbers);
        }
        for batch in numbers.chunks(128) {
            self.put(batch).await?;
        }
        Ok(())
    }

    async fn put_some(&mut self) -> Checked {
        let mut numbers = self.lab.dice.shuffled((0..self.size).collect());
        numbers.truncate(1 + self.lab.dice.index(40));
        self.put(&numbers).await
    }

    async fn overwrite_one(&mut self) -> Checked {
        let number = self.lab.dice.below(self.size);
        for _ in 0..self.lab.dice.between(1..=24) {
            self.put(&[number]).await?;
        }
        Ok(())
    }

    async fn delete(&mut self) -> Checked {
        let range = match self.lab.dice.below(4) {
            0 => everything(),
            1 => everything().start..self.draw_range(self.size).end,
            _ => self.draw_range(self.size),
        };
        self.model.delete(&range);
        let delete = DeleteRangeRequest::between(range.start, range.end);
        succeed("a deletion", self.client.kv().delete_range(delete)).await?;
        // `HashKV` returns a stored hash for the compacted revision. `check_hashes` covers that case.
        if self.model.revision > self.model.compacted {
            self.check_hash(self.model.revision, self.model.hash(self.model.revision)).await?;
        }
        Ok(())
    }

    async fn compact(&mut self) -> Checked {
        let revision = self.draw_revision().max(self.draw_revision());
        if revision <= self.model.compacted {
            return Ok(());
        }
        self.hashes.push_back((revision, self.model.hash(revision)));
        self.model.compact(revision);
        compact(&self.client, revision).await?;
        self.check_rows().await
    }

    /// The copy must follow the writes and the compaction that overtake it.
    async fn defragment(&mut self) -> Checked {
        self.lab.members.host(1).preempt_for(self.lab.dice.millis(0..=400));
        let client = self.client.clone();
        let changing = async {
            self.compact().await?;
            self.put_some().await
        };
        try_join(defragment(&client), changing).await?;
        self.check_rows().await
    }

    async fn restart(&mut self) -> Checked {
        self.lab.members.cluster.kill(1);
        self.lab.members.cluster.restart(1);
        self.client = self.lab.ready().await?;
        self.stream = Conversation::open(&self.client, None).await?;
        self.watchers.clear();
        self.check_hashes().await
    }

    async fn replace_watchers(&mut self) -> Checked {
        for id in self.watchers.keys().copied().collect::<Vec<_>>() {
            if self.lab.dice.percent(30) {
                self.watchers.remove(&id);
                self.stream.cancel(id);
                let is_cancelled = self.stream.next().await?.canceled;
                require(is_cancelled, || format!("the watcher {id} is not cancelled"))?;
            }
        }
        while self.watchers.len() < WATCHERS {
            let length_max = *self.lab.dice.pick(&[2, 10, 40]);
            let range = self.draw_range(length_max);
            let start_revision = if self.lab.dice.percent(25) { self.draw_revision() } else { 0 };
            // With the id 0, the member chooses one.
            let wanted = self.lab.dice.below(2 * WATCHERS as u64) as i64;
            let watch_id = if self.watchers.contains_key(&wanted) { 0 } else { wanted };
            let create = WatchCreateRequest::between(range.start.clone(), range.end.clone());
            self.stream.send(WatchCreateRequest { watch_id, start_revision, ..create });
            let created = self.stream.next().await?;
            let next = if start_revision == 0 { self.model.revision + 1 } else { start_revision };
            let is_new = self.watchers.insert(created.watch_id, (range, next)).is_none();
            require(created.created && !created.canceled && is_new, || {
                format!("the request for the watcher {watch_id} gets {created:?}")
            })?;
            if start_revision > 0 {
                self.check_events().await?;
            }
        }
        Ok(())
    }

    async fn check_events(&mut self) -> Checked {
        if self.watchers.is_empty() {
            return Ok(());
        }
        let responses = self.stream.until_progress().await?;
        for (id, (range, next)) in &mut self.watchers {
            let own = responses.iter().filter(|response| response.watch_id == *id);
            let events = own.flat_map(|response| &response.events).flat_map(|event| &event.kv);
            let given: Vec<_> = events.map(|kv| (&kv.key, kv.mod_revision, kv.version)).collect();
            let rows = self.model.rows(range, *next).into_iter();
            let due: Vec<_> = rows.map(|(place, kv)| (&kv.key, place.0, kv.version)).collect();
            same(&format!("the events of {range:?} from revision {next}"), &given, &due)?;
            *next = self.model.revision + 1;
        }
        Ok(())
    }

    async fn check_read(&mut self) -> Checked {
        let (range, revision) = (self.draw_range(self.size), self.draw_revision());
        let is_descending = self.lab.dice.percent(30);
        let request = RangeRequest {
            revision,
            limit: *self.lab.dice.pick(&[0, 1, 8, 9, 50]),
            sort_order: if is_descending { SortOrder::Descend } else { SortOrder::None }.into(),
            ..RangeRequest::between(range.start.clone(), range.end.clone())
        };
        let mut due: Vec<_> = self.model.read(&range, revision).cloned().collect();
        let count = due.len();
        if is_descending {
            due.reverse();
        }
        due.truncate(if request.limit == 0 { count } else { request.limit as usize });
        let given = succeed("a read", self.client.kv().range(request.clone())).await?;
        let what = format!("{request:?}");
        same(&what, &given.kvs, &due)?;
        same(&what, &[(given.count as usize, given.more)], &[(count, due.len() < count)])
    }

    /// A snapshot shows which rows are stored.
    async fn check_rows(&mut self) -> Checked {
        let (database, mut stored) = (download_snapshot(&self.client).await?, Vec::new());
        let read = SnapshotContent::open(&&database[..]).and_then(|content| {
            content.rows(|revision, _| {
                stored.push((revision.main, revision.sub));
                Ok(())
            })
        });
        read.map_err(|error| Trouble::Violation(format!("a snapshot: {error}")))?;
        let due: Vec<_> = self.model.rows(&everything(), 0).iter().map(|row| row.0).collect();
        same(&format!("the rows after a compaction at {}", self.model.compacted), &stored, &due)?;
        let indexed = self.lab.members.cluster.look(1, 0).map(|view| view.known_keys);
        same("the keys in the index", indexed.as_slice(), &[self.model.known_keys()])
    }

    async fn check_hashes(&mut self) -> Checked {
        let (revision, mut maintenance) = (self.draw_revision(), self.client.maintenance());
        let forgotten = self.hashes.len().saturating_sub(HASHES);
        for (revision, _) in self.hashes.drain(..forgotten) {
            let hash = answer(maintenance.hash_kv(HashKvRequest { revision })).await;
            refused("the hash of an old compaction", hash, Error::Compacted)?;
        }
        let fresh =
            (revision > self.model.compacted).then(|| (revision, self.model.hash(revision)));
        for (revision, due) in self.hashes.iter().copied().chain(fresh) {
            self.check_hash(revision, due).await?;
        }
        self.check_hash(-1, self.model.hash(-1)).await
    }

    async fn check_hash(&self, revision: i64, due: u32) -> Checked {
        let mut maintenance = self.client.maintenance();
        let given = succeed("a hash", maintenance.hash_kv(HashKvRequest { revision })).await?;
        same("a hash", &[(given.hash_revision, given.hash)], &[(revision, due)])
    }
}

fn everything() -> Range<Bytes> {
    "a".into().."z".into()
}

fn same<T: PartialEq + std::fmt::Debug>(what: &str, given: &[T], due: &[T]) -> Checked {
    require(given == due, || {
        let at = given.iter().zip(due).take_while(|(given, due)| given == due).count();
        format!("{what}: item {at} is {:?} instead of {:?}", given.get(at), due.get(at))
    })
}
