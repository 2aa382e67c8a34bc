//! Tests the requests that overlap the installation of a snapshot.

use std::pin::pin;
use std::time::Duration;

use detcd_machine::{Command, Compact, LeaseCommand, LeaseGrant, Revision};
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::SnapshotWriter;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;

use crate::member::Member;

const PUTS: usize = 5;
const REVISION: i64 = PUTS as i64 + 1;

impl Member {
    async fn with_pending_compaction() -> Self {
        let member = Self::new().await;
        for _ in 0..PUTS {
            member.put("a").await;
        }
        member.apply(Command::Compact(Compact { revision: REVISION })).await;
        member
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
        self.receive_from(&leader).await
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

#[tokio::test]
async fn a_snapshot_counts_as_applied_only_after_it_is_published() {
    let follower = Member::with_pending_compaction().await;
    let (state, before) = (&follower.state, follower.state.applied_index());
    let install = follower.receive_snapshot().await.finish();
    let while_publishing = state.replace_and_publish(install, |_| state.applied_index()).await;
    assert_eq!(while_publishing.unwrap(), before);
    assert!(state.applied_index() > before);
}
