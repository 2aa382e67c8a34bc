//! Requests read indexes from the leader for linearizable reads on a follower.

use std::sync::Arc;

use detcd_raft::leader_ops::LeaderError;
use detcd_raft::observer::{Observation, Observer};
use detcd_runtime::Runtime;

use super::Replica;
use super::forward::ReadIndex;

impl<R: Runtime> Replica<R> {
    /// Serves waiting readers in rounds. Each round requests one read index from the leader for all readers that were
    /// waiting when the round began. Dropping the future fails all waiting readers.
    pub fn read_rounds(
        &self,
        observer: Arc<dyn Observer>,
    ) -> impl Future<Output = ()> + Send + 'static {
        let (replica, closing) = (self.clone(), self.inner.readers.closing());
        async move {
            let _closing = closing;
            loop {
                let round = replica.inner.readers.next_round().await;
                observer.observe(Observation::ReadAsked);
                let read = replica.read_index_of_leader().await;
                if let Ok(ReadIndex { index, term }) = read {
                    observer.observe(Observation::ReadAnswered { index, term });
                }
                round.answer(&read.map(|read| read.index));
            }
        }
    }

    async fn read_index_of_leader(&self) -> Result<ReadIndex, LeaderError> {
        let leader = self.leader().filter(|leader| *leader != self.inner.member_id);
        self.remote_read_index(leader.ok_or(LeaderError::NotLeader)?).await
    }
}
