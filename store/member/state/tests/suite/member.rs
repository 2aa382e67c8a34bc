//! A state whose commands and snapshots come from the test.

use std::sync::Arc;
use std::time::Duration;

use detcd_machine::{Command, Machine, Put, Requester};
use detcd_runtime::tokio::TokioRuntime;
use detcd_state::{State, Step};
use detcd_storage::{Identity, Options, SnapshotWriter, Storage};
use detcd_testing::disk::TestDisk;
use detcd_wal::Position;
use openraft_rt::{AsyncRuntime, Watch};

type Watched = <TokioRuntime as AsyncRuntime>::Watch;

/// A member's compaction runs only during [`Member::finish_compaction`].
pub(crate) struct Member {
    pub(crate) state: Arc<State<TokioRuntime>>,
    _log_durable: <Watched as Watch>::Sender<Option<u64>>,
}

impl Member {
    pub(crate) async fn new() -> Self {
        let (_log_durable, log) = Watched::channel(Some(u64::MAX));
        let (disk, identity) = (TestDisk::new(), Identity { cluster_id: 1, member_id: 2 });
        let mut options = Options::default();
        // A read then yields after its first key.
        options.sizes.chunk_rows = 1;
        (options.sizes.row_cache_bytes, options.sizes.page_cache_bytes) = (0, 0);
        options.sizes.compaction_pause = Duration::ZERO;
        let (storage, _) = Storage::open(Arc::new(disk), identity, options, log).await.unwrap();
        Self { state: State::restore(storage).await.unwrap(), _log_durable }
    }

    pub(crate) async fn put(&self, key: &'static str) {
        self.apply(Command::Put(Put { key: key.into(), ..Put::default() })).await;
    }

    pub(crate) async fn apply(&self, command: Command) {
        let position = Position { term: 1, node: 1, index: self.state.applied_index() + 1 };
        let step = Step::Command(&Requester::Anonymous, &command);
        self.state.advance(position, step, |_| {}).await.unwrap();
    }

    pub(crate) async fn finish_compaction(&self) {
        let revision = self.state.with_machine(Machine::compact_revision);
        let compacted = async { self.state.compacted(revision).await.unwrap() };
        TokioRuntime::select2(compacted, self.state.compact()).await;
    }

    pub(crate) async fn receive_from(&self, leader: &Self) -> SnapshotWriter<TokioRuntime> {
        let mut reader = leader.state.storage().snapshot().await.unwrap();
        let mut writer = self.state.storage().install().await.unwrap();
        while let Some(chunk) = reader.next_chunk(1 << 20).await.unwrap() {
            writer.write(chunk).await.unwrap();
        }
        writer
    }
}
