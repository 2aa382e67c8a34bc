//! Pauses each kind of read at each of its steps, while a write and a compaction, or a snapshot, change the state.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use detcd_machine::*;
use detcd_runtime::tokio::TokioRuntime;
use detcd_state::StateHistory;
use detcd_watch::{History, KeyRange};
use openraft_rt::AsyncRuntime;

use crate::member::Member;

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

impl Member {
    /// Puts each key twice. The first revision has further rows, so that a hash needs several steps too.
    async fn with_history() -> Self {
        let member = Self::new().await;
        let first = (b'0'..=b'9').chain(*b"a").map(|key| vec![key].into());
        let success = first.map(|key| TxnOp::Put(Put { key, ..Put::default() })).collect();
        member.apply(Command::Txn(Txn { success, ..Txn::default() })).await;
        for key in KEYS.repeat(2).into_iter().skip(1) {
            member.put(key).await;
        }
        member.state.storage().flush().await.unwrap();
        member
    }

    async fn overwrite_and_compact(&self) {
        let delete = DeleteRange { key: "c".into(), ..DeleteRange::default() };
        let puts = ["a", "d"].map(|key| TxnOp::Put(Put { key: key.into(), ..Put::default() }));
        let success = [TxnOp::DeleteRange(delete)].into_iter().chain(puts).collect();
        self.apply(Command::Txn(Txn { success, ..Txn::default() })).await;
        let revision = self.state.with_machine(Machine::revision);
        self.apply(Command::Compact(Compact { revision })).await;
    }

    /// Returns the answer as text.
    async fn read(&self, kind: &str) -> String {
        let mut range = Range { key: "a".into(), range_end: "z".into(), ..Range::default() };
        match kind {
            "hash" => return format!("{:?}", self.state.hash_at(0).await),
            "events" => {
                let events = StateHistory::new(self.state.clone()).events(2, 9, 99, 1 << 20);
                return format!("{:?}", events.await);
            }
            "indexed events" => {
                let history = StateHistory::new(self.state.clone());
                let ranges = Vec::from_iter(KeyRange::from_wire(b"a", b"z"));
                return match history.events_in(&ranges, 2, 9, 99, 1 << 20).await.transpose() {
                    Some(found) => format!("{:?}", found.map(|(_, batch)| batch)),
                    None => format!("{:?}", history.events(2, 9, 99, 1 << 20).await),
                };
            }
            "transaction" => {
                let txn = Txn { success: vec![TxnOp::Range(range)], ..Txn::default() };
                return format!("{:?}", self.state.read_txn(&txn).await);
            }
            "old range" => range.revision = 6,
            "keys" => range.keys_only = true,
            "sorted range" => (range.sort_target, range.limit) = (SortTarget::Value, 3),
            _ => {}
        }
        let answer = self.state.range(&range).await.map(|answer| {
            let mut kvs = Vec::new();
            (0..answer.kvs.count()).for_each(|place| answer.kvs.encode(place, &mut kvs));
            (answer.revision, answer.count, kvs)
        });
        format!("{answer:?}")
    }
}

#[tokio::test]
async fn a_read_that_is_overtaken_at_any_step_answers_from_the_earlier_or_the_later_state() {
    let (earlier, later) = (Member::with_history().await, Member::with_history().await);
    later.overwrite_and_compact().await;
    let ranges = ["range", "old range", "keys", "sorted range"];
    for kind in ranges.into_iter().chain(["transaction", "hash", "events", "indexed events"]) {
        let possible = [earlier.read(kind).await, later.read(kind).await];
        for attempt in 2.. {
            let (member, mut steps) = (Member::with_history().await, 0);
            let mut reading = pin!(member.read(kind));
            let early = poll_fn(|context| match reading.as_mut().poll(context) {
                Poll::Pending if steps + 1 < attempt / 2 => {
                    steps += 1;
                    Poll::Pending
                }
                answer => Poll::Ready(answer),
            });
            if early.await.is_ready() {
                // These only wait for another thread, which may already have finished.
                let may_be_ready = !ranges.contains(&kind);
                assert!(attempt > 3 || may_be_ready, "{kind} never lets other tasks run");
                break;
            }
            if attempt % 2 == 0 {
                member.overwrite_and_compact().await;
            } else {
                member.state.replace(member.receive_from(&later).await.finish()).await.unwrap();
            }
            // The read may pin its revision, so the compaction cannot end before it.
            let mut compaction = pin!(member.finish_compaction());
            let is_compacted =
                TokioRuntime::timeout(Duration::from_millis(10), &mut compaction).await.is_ok();
            let answer = reading.await;
            assert!(possible.contains(&answer), "{kind}, attempt {attempt}: {answer} {possible:?}");
            if !is_compacted {
                compaction.await;
            }
        }
    }
}
