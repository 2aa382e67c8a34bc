//! Reads a follower's applied state without pause, while the follower applies commands, compacts and installs
//! snapshots. The expected answers are computed from the leader's events.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::mvccpb::KeyValue;
use detcd_machine::{
    Command, Compact, DeleteRange, Event, EventKind, Outcome, Put, Range, Requester, Txn, TxnOp,
};
use detcd_node::config::Sizes;
use detcd_node::state::{self, Answer, RangeAnswer, ReadError, StateHistory, Step};
use detcd_node::storage::{Options, Position};
use detcd_node::watch::{Batch, History, HistoryError};
use futures_util::future::{Either, select, try_join_all};
use prost::Message;
use sim::disk::{SimDisk, Timing};
use sim::random::Stream;
use sim::{SimRuntime, Streams};

use super::lives::{Bench, in_time, local, verify, working};
use super::transfers::{self, Opened};
use crate::dice::Dice;
use crate::run::operator::drills::lab::{Experiment, Lab, in_background, settings, wait};
use crate::run::operator::mistakes::Checked;
use crate::run::shared::Shared;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "applied states",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(in_time(run(lab))),
};

type State = Arc<state::State<SimRuntime>>;

const ROUNDS: usize = 12;
const READERS: usize = 4;
const KEYS: u64 = 12;

/// What the leader has published.
#[derive(Default)]
struct Truth {
    events: BTreeMap<i64, Vec<Event>>,
    /// The first hash that any member has given for each span of revisions.
    hashes: BTreeMap<String, u32>,
}

impl Truth {
    fn keys_at(&self, revision: i64) -> Vec<(Bytes, i64)> {
        let mut keys = BTreeMap::new();
        for Event { kind, kv, .. } in self.events.range(..=revision).flat_map(|(_, events)| events)
        {
            match kind {
                EventKind::Put => keys.insert(kv.key.clone(), kv.mod_revision),
                EventKind::Delete => keys.remove(&kv.key),
            };
        }
        keys.into_iter().collect()
    }
}

/// A member's state with its compaction.
struct Member {
    state: State,
    opened: Opened,
    truth: Shared<Truth>,
}

fn key(number: u64) -> Bytes {
    format!("k{number:02}").into()
}

fn draw_command(leader: &Member, dice: &mut Dice) -> Command {
    let (compacted, revision) = leader.revisions();
    if dice.percent(12) && compacted < revision {
        let back = dice.below(4).cast_signed();
        return Command::Compact(Compact { revision: (revision - back).max(compacted + 1) });
    }
    // As in etcd, a deletion without an end may overlap the puts of its transaction.
    let delete = |dice: &mut Dice| {
        let (key, range_end) = (key(dice.below(2 * KEYS)), Bytes::from_static(b"\0"));
        dice.percent(40).then(|| TxnOp::DeleteRange(DeleteRange { key, range_end, prev_kv: false }))
    };
    let (first, last, percent) = (delete(dice), delete(dice), *dice.pick(&[15, 80]));
    let put = |number| TxnOp::Put(Put { key: key(number), value: "v".into(), ..Put::default() });
    // The client API refuses two puts of one key, but a peer can forward them.
    let repeated = dice.percent(25).then(|| dice.below(KEYS));
    let puts = (0..KEYS).filter(|_| dice.percent(percent)).chain(repeated).map(put);
    Command::Txn(Txn {
        success: first.into_iter().chain(puts).chain(last).collect(),
        ..Txn::default()
    })
}

async fn run(mut lab: Lab) -> Checked {
    let timing = Timing { call: Duration::from_micros(100), ..Timing::default() };
    let (Bench { disk, mut dice, .. }, truth) = (Bench::new(&mut lab, timing), Shared::default());
    let sizes = Sizes {
        chunk_rows: *dice.pick(&[1, 3, 8]),
        row_cache_bytes: *dice.pick(&[0, 2_000]),
        page_cache_bytes: 0,
        compaction_pause: Duration::from_millis(*dice.pick(&[1, 6])),
        compaction_rows: *dice.pick(&[0, 2]),
        txn_attempts: 100,
        ..Sizes::default()
    };
    // A slow leader sends snapshots with unfinished compactions.
    let slow = Sizes { compaction_rows: 1, compaction_pause: Duration::from_millis(8), ..sizes };
    let leader_sizes = *dice.pick(&[Sizes::default(), slow]);
    let leader = Member::start(&transfers::spare_disk(), leader_sizes, &truth).await?;
    let follower = Member::start(&disk, sizes, &truth).await?;
    let readers: Vec<_> = (0..READERS)
        .map(|_| {
            follower.read_for_ever(Dice::new(
                Streams::new(dice.below(1 << 32)).source(Stream::Fault, "reader"),
            ))
        })
        .collect();
    let (reading, writing) = (try_join_all(readers), local(write(&leader, &follower, dice)));
    match select(reading, writing).await {
        Either::Left((read, _)) => read.map(drop),
        Either::Right((written, _)) => written,
    }?;

    // Without readers, both compactions end, and leave the same rows.
    let mut contents = Vec::new();
    for Member { state, opened, .. } in [&leader, &follower] {
        let compacted = state.with_machine(|machine| machine.compact_revision());
        working("a compaction", state.compacted(compacted).await)?;
        contents.push(working("a replay", transfers::replay(&opened.storage).await)?.rows);
        working("a restart", state::State::restore(opened.storage.clone()).await)?;
        opened.storage.stop().await;
    }
    verify(contents[0] == contents[1], || {
        "the follower keeps other rows than the leader".to_owned()
    })
}

async fn write(leader: &Member, follower: &Member, mut dice: Dice) -> Checked {
    let mut index = 0;
    for _ in 0..ROUNDS {
        let is_cut_off = dice.percent(50);
        for _ in 0..dice.between(1..=8) {
            let command = draw_command(leader, &mut dice);
            index += 1;
            leader.apply(index, &command).await?;
            leader.hash().await?;
            if !is_cut_off {
                follower.apply(index, &command).await?;
                wait(dice.below(3)).await;
            }
        }
        if is_cut_off {
            // The leader's compaction may be at any stage.
            wait(dice.below(4)).await;
            let reader = working("a snapshot", leader.opened.storage.snapshot().await)?;
            let writer = transfers::send(reader, &follower.opened.storage, &mut dice).await;
            let replacing = follower.state.replace(working("a snapshot", writer)?.finish());
            working("an installation", replacing.await)?;
        }
    }
    Ok(())
}

impl Member {
    async fn start(disk: &SimDisk, sizes: Sizes, truth: &Shared<Truth>) -> Checked<Self> {
        let options = Options { flush_interval: Duration::from_millis(2), sizes };
        let opened = working("opening", transfers::open(disk, options, u64::MAX).await)?;
        let state = working("loading", state::State::restore(opened.storage.clone()).await)?;
        let compacting = state.clone();
        in_background(local(async move { compacting.compact().await }));
        Ok(Self { state, opened, truth: truth.clone() })
    }

    /// The compacted revision and the current one.
    fn revisions(&self) -> (i64, i64) {
        self.state.with_machine(|machine| (machine.compact_revision(), machine.revision()))
    }

    async fn apply(&self, index: u64, command: &Command) -> Checked {
        let (position, step) =
            (Position { term: 1, node: 1, index }, Step::Command(&Requester::Anonymous, command));
        let advanced = working("a command", self.state.advance(position, step, |_| {}).await)?;
        let events = advanced.applied.map(|it| it.events.to_vec()).unwrap_or_default();
        let is_same = events.is_empty()
            || *self.truth.lock().events.entry(advanced.revision).or_insert(events.clone())
                == events;
        verify(is_same, || format!("revision {} has two lists of events", advanced.revision))
    }

    async fn read_for_ever(&self, mut dice: Dice) -> Checked {
        loop {
            let (compacted, current) = self.revisions();
            let oldest = (compacted - 1).max(1).unsigned_abs();
            let revision = dice.between(oldest..=current.unsigned_abs()).cast_signed();
            match dice.below(6) {
                0 => self.hash().await?,
                3 => self.transaction().await?,
                1 => self.range(0, dice.percent(30)).await?,
                2 => self.range(revision, dice.percent(30)).await?,
                _ => self.events(revision, current, 1 + dice.index(8)).await?,
            }
            wait(1 + dice.below(2)).await;
        }
    }

    async fn hash(&self) -> Checked {
        let hash = working("a hash", self.state.hash_at(0).await)?.hash;
        let span = format!("{:?}", hash.span);
        let first = *self.truth.lock().hashes.entry(span.clone()).or_insert(hash.hash);
        verify(first == hash.hash, || format!("{span} has two hashes"))
    }

    async fn range(&self, revision: i64, keys_only: bool) -> Checked {
        let (key, range_end) = ("k".into(), "l".into());
        let range = Range { key, range_end, revision, keys_only, ..Range::default() };
        let RangeAnswer { revision: current, kvs, .. } = match self.state.range(&range).await {
            Err(ReadError::Rejected(_)) if (1..self.revisions().0).contains(&revision) => {
                return Ok(());
            }
            answer => working("a read", answer)?,
        };
        let decode = |place| {
            let mut bytes = Vec::new();
            kvs.encode(place, &mut bytes);
            let kv = KeyValue::decode(&*bytes).unwrap_or_default();
            (kv.key, kv.mod_revision)
        };
        let found: Vec<_> = (0..kvs.count()).map(decode).collect();
        let revision = if revision == 0 { current } else { revision };
        verify(found == self.truth.lock().keys_at(revision), || {
            format!("a read of revision {revision} gives {found:?}")
        })
    }

    /// A write makes a read-only transaction start over. This drill writes too seldom to use up `txn_attempts`.
    async fn transaction(&self) -> Checked {
        let range = Range { key: "k".into(), range_end: "l".into(), ..Range::default() };
        let txn = Txn { success: vec![TxnOp::Range(range)], ..Txn::default() };
        let answer = working("a transaction", self.state.read_txn(&txn).await)?;
        let is_right = answer.as_ref().is_some_and(|Answer { revision, outcome }| {
            let Ok(Outcome::Txn(outcome)) = outcome else { return false };
            let [Outcome::Range(range)] = &outcome.responses[..] else { return false };
            let found = range.kvs.iter().map(|kv| (kv.key.clone(), kv.mod_revision));
            found.eq(self.truth.lock().keys_at(*revision))
        });
        verify(is_right, || format!("a transaction gives {answer:?}"))
    }

    async fn events(&self, from: i64, to: i64, count: usize) -> Checked {
        let read = StateHistory::new(self.state.clone()).events(from, to, count, 1 << 20).await;
        let compacted = self.revisions().0;
        let Batch { revisions, through } = match read {
            Err(HistoryError::Compacted { .. }) if from < compacted => return Ok(()),
            read => working("a read of events", read)?,
        };
        // As in etcd, a compaction keeps only the last event of each key at its revision, without the previous value.
        let visible = |(revision, events): (&i64, &Vec<Event>)| {
            if *revision > compacted {
                return (*revision, events.clone());
            }
            let by_key = events.iter().map(|it| (&it.kv.key, Event { prev: None, ..it.clone() }));
            (*revision, by_key.collect::<BTreeMap<_, _>>().into_values().collect())
        };
        let found = revisions.iter().map(|(revision, events)| visible((revision, events)));
        let is_right = (from..=to).contains(&through)
            && found.eq(self.truth.lock().events.range(from..=through).map(visible));
        verify(is_right, || format!("the history from {from} through {through} is {revisions:?}"))
    }
}
