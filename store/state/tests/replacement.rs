//! Tests the requests that overlap the installation of a snapshot.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use detcd_machine::{Command, Compact, LeaseCommand, LeaseGrant, Put, Requester, Revision};
use detcd_runtime::tokio::TokioRuntime;
use detcd_state::{State, Step};
use detcd_storage::{Identity, Options, SnapshotWriter, Storage};
use detcd_testing::disk::TestDisk;
use detcd_wal::Position;
use futures_util::FutureExt;
use openraft_rt::{AsyncRuntime, Watch};

type Watched = <TokioRuntime as AsyncRuntime>::Watch;

const PUTS: usize = 5;
const REVISION: i64 = PUTS as i64 + 1;

/// A member's compaction runs only during [`Member::finish_compaction`].
struct Member {
    state: Arc<State<TokioRuntime>>,
    _log_durable: <Watched as Watch>::Sender<Option<u64>>,
}

impl Member {
    async fn with_pending_compaction() -> Self {
        let (_log_durable, log) = Watched::channel(Some(u64::MAX));
        let (disk, identity) = (TestDisk::new(), Identity { cluster_id: 1, member_id: 2 });
        let mut options = Options::default();
        // A hash then yields after its first key.
        options.sizes.chunk_rows = 1;
        let (storage, _) = Storage::open(Arc::new(disk), identity, options, log).await.unwrap();
        let member = Self { state: State::restore(storage).await.unwrap(), _log_durable };
        for _ in 0..PUTS {
            member.put("a").await;
        }
        member.apply(Command::Compact(Compact { revision: REVISION })).await;
        member
    }

    async fn put(&self, key: &'static str) {
        self.apply(Command::Put(Put { key: key.into(), ..Put::default() })).await;
    }

    async fn apply(&self, command: Command) {
        let position = Position { term: 1, node: 1, index: self.state.applied_index() + 1 };
        let step = Step::Command(&Requester::Anonymous, &command);
        self.state.advance(position, step, |_| {}).await.unwrap();
    }

    async fn finish_compaction(&self) {
        let compacted = async { self.state.compacted(REVISION).await.unwrap() };
        TokioRuntime::select2(compacted, self.state.compact()).await;
    }

    async fn rows(&self) -> usize {
        let (from, end) = (Revision::default(), Revision { main: REVISION + 1, sub: 0 });
        self.state.storage().scan(from, end, 100, 1 << 20).await.unwrap().len()
    }

    /// The snapshot has a new lease, and still has the compacted rows.
    async fn receive_snapshot(&self) -> SnapshotWriter<TokioRuntime> {
        let leader = Self::with_pending_compaction().await;
        leader.put("b").await;
        leader.apply(Command::Lease(LeaseCommand::Grant(LeaseGrant { id: 7, ttl: 60 }))).await;
        let mut reader = leader.state.storage().snapshot().await.unwrap();
        let mut writer = self.state.storage().install().await.unwrap();
        while let Some(chunk) = reader.next_chunk(1 << 20).await.unwrap() {
            writer.write(chunk).await.unwrap();
        }
        writer
    }
}

async fn keeps_waiting(request: impl Future + Send) -> bool {
    TokioRuntime::timeout(Duration::from_millis(100), request).await.is_err()
}

#[tokio::test]
async fn a_compaction_waits_for_the_rows_that_a_snapshot_brings_back() {
    let follower = Member::with_pending_compaction().await;
    follower.finish_compaction().await;
    assert_eq!(follower.rows().await, 1);
    let snapshot = follower.receive_snapshot().await;
    follower.put("b").await;
    let mut flushing = pin!(follower.state.compacted(REVISION));
    assert!(flushing.as_mut().now_or_never().is_none());
    let install = async {
        let installed = snapshot.finish().await;
        assert_eq!(follower.rows().await, PUTS);
        assert!(
            keeps_waiting(follower.state.compacted(REVISION)).await,
            "while the index is loaded"
        );
        installed
    };
    follower.state.replace(install).await.unwrap();
    assert!(keeps_waiting(follower.state.compacted(REVISION)).await, "after the installation");
    assert!(keeps_waiting(flushing).await, "a request from before the installation");
    follower.finish_compaction().await;
    assert_eq!(follower.rows().await, 1);
}

#[tokio::test]
async fn a_hash_takes_its_keys_and_leases_from_the_same_state() {
    let follower = Member::with_pending_compaction().await;
    follower.put("b").await;
    let snapshot = follower.receive_snapshot().await;
    let mut hash = pin!(follower.state.hash_whole());
    assert!(hash.as_mut().now_or_never().is_none());
    follower.state.replace(snapshot.finish()).await.unwrap();
    assert_eq!(hash.await.unwrap(), follower.state.hash_whole().await.unwrap());
}
