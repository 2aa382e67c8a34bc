//! Obtains the read index that makes a local read linearizable.

use std::cmp::Ordering;
use std::sync::Arc;

use detcd_raft::Unavailable;
use detcd_raft::leader_ops::{LeaderError, LeaderOps};
use detcd_raft::observer::{Observation, Observer};
use detcd_raft::read_batching::Readers;
use detcd_runtime::Runtime;
use detcd_state::State;

use crate::evidence::Evidence;
use crate::forwarder::{Forwarder, ReadIndex};
use crate::leader_tracker::{Idempotent, Leader, LeaderTracker};
use crate::meter::{AwaitedIndex, ReplicaMeter};

pub(crate) struct Reads<R: Runtime> {
    pub(crate) leadership: Arc<LeaderTracker<R>>,
    pub(crate) local: LeaderOps<R>,
    pub(crate) forwarder: Arc<Forwarder<R>>,
    pub(crate) state: Arc<State<R>>,
    pub(crate) meter: ReplicaMeter,
    /// Readers on a follower that wait for the leader's read index.
    pub(crate) readers: Arc<Readers<Result<ReadIndex, LeaderError>>>,
    pub(crate) evidence: Evidence,
}

impl<R: Runtime> Reads<R> {
    pub(crate) async fn barrier(&self) -> Result<(), Unavailable> {
        self.leadership
            .bounded(async {
                loop {
                    let ReadIndex { index, proof, .. } = self.read_index().await?;
                    self.state.applied(index).await;
                    if !proof.is_some_and(|proof| proof.contradicts(&self.state)) {
                        return Ok(());
                    }
                    self.evidence.suspect();
                    Box::pin(R::sleep(self.leadership.heartbeat())).await;
                }
            })
            .await
    }

    pub(crate) async fn read_index(&self) -> Result<ReadIndex, Unavailable> {
        let mut awaited = AwaitedIndex::<R>::begin(&self.meter);
        let asked = self.ask_for_read_index().await;
        awaited.end(asked.is_err());
        asked
    }

    async fn ask_for_read_index(&self) -> Result<ReadIndex, Unavailable> {
        self.leadership
            .ask_leader(Idempotent::Yes, |leader| async move {
                if leader == Leader::This {
                    let read = self.local.own_read_log_id().await?;
                    return Ok(ReadIndex {
                        index: read.index,
                        term: read.leader_id.term,
                        proof: None,
                    });
                }
                self.readers.join().await.unwrap_or_else(|unserved| Err(unserved.into()))
            })
            .await
    }

    /// Serves waiting readers in rounds. Each round requests one read index from the leader for all readers that were
    /// waiting when the round began. Dropping the future fails all waiting readers.
    pub(crate) fn serve_rounds(
        self: Arc<Self>,
        observer: Arc<dyn Observer>,
    ) -> impl Future<Output = ()> + Send + 'static {
        let closing = self.readers.closing();
        async move {
            let _closing = closing;
            loop {
                let round = self.readers.next_round().await;
                observer.observe(Observation::ReadAsked);
                let read = self.read_index_of_leader().await;
                if let Ok(ReadIndex { index, term, .. }) = read {
                    observer.observe(Observation::ReadAnswered { index, term });
                }
                round.answer(&read);
            }
        }
    }

    async fn read_index_of_leader(&self) -> Result<ReadIndex, LeaderError> {
        let leader = self.leadership.remote_leader().ok_or(LeaderError::NotLeader)?;
        let applied = self.state.with_last_applied(|_, last_applied| last_applied.position);
        let read = self.forwarder.read_index(leader).await?;
        // The read index covers every entry that was committed before the request, unless the leader has lost some.
        let fits = match applied.index.cmp(&read.index) {
            Ordering::Less => read.term == 0 || applied.term <= read.term,
            Ordering::Equal => read.term == 0 || applied.term == read.term,
            Ordering::Greater => false,
        };
        if !fits {
            self.evidence.suspect();
            return Err(LeaderError::NotLeader);
        }
        Ok(read)
    }
}
