//! Reuses gRPC streams for append requests without entries: heartbeats, and requests that ask whether a voter still
//! follows this leader.
//!
//! Opening a stream costs several times as much as such a request, so idle streams are kept. A stream has one user at a
//! time. The user returns the stream only after all responses have arrived, because responses are matched to requests
//! by their order. The caller interprets the responses.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use detcd_api::peer;
use detcd_api::peer::peer_client::PeerClient;
use detcd_transport::Channel;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// Maximum number of idle streams for each member. At most two are in use at the same time: one for a heartbeat, and
/// one for confirming leadership.
const KEPT_MAX: usize = 2;

/// A stream of append requests, with one request in flight at a time.
pub(super) struct AppendStream {
    requests: mpsc::Sender<peer::AppendRequest>,
    answers: Streaming<peer::AppendResponse>,
}

fn ended() -> Status {
    Status::unavailable("the stream of appends has ended")
}

impl AppendStream {
    /// Opens a stream and sends its first request. Call [`answer`](Self::answer) next.
    pub(super) async fn open(
        mut client: PeerClient<Channel>,
        request: peer::AppendRequest,
    ) -> Result<Self, Status> {
        let (requests, receiver) = mpsc::channel(1);
        requests.try_send(request).map_err(|_full| ended())?;
        let answers = client.append(ReceiverStream::new(receiver)).await?.into_inner();
        Ok(Self { requests, answers })
    }

    /// Sends a request and waits for its response. No earlier request may be in flight.
    pub(super) async fn ask(
        &mut self,
        request: peer::AppendRequest,
    ) -> Result<peer::AppendResponse, Status> {
        self.requests.send(request).await.map_err(|_closed| ended())?;
        self.answer().await
    }

    pub(super) async fn answer(&mut self) -> Result<peer::AppendResponse, Status> {
        self.answers.message().await?.ok_or_else(ended)
    }
}

/// A pooled resource that becomes unusable when its connection ends, such as an [`AppendStream`].
pub(super) trait Perishable {
    /// Whether the resource is unusable.
    fn is_over(&self) -> bool;
}

impl Perishable for AppendStream {
    fn is_over(&self) -> bool {
        self.requests.is_closed()
    }
}

/// A pool of idle resources, such as streams, for each member.
pub(super) struct Pool<T> {
    state: Mutex<State<T>>,
}

struct State<T> {
    /// Increases with each [`Pool::give_up`]. Resources of earlier epochs are not accepted back, because their
    /// connection may have been closed.
    epoch: u64,
    by_member: BTreeMap<u64, Vec<T>>,
}

impl<T> Default for Pool<T> {
    fn default() -> Self {
        Self { state: Mutex::new(State { epoch: 0, by_member: BTreeMap::new() }) }
    }
}

impl<T: Perishable> Pool<T> {
    fn lock(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes an idle resource for `member`, if there is one. Also returns the pool's epoch, which the caller must pass
    /// to `put_back`.
    pub(super) fn take(&self, member: u64) -> (u64, Option<T>) {
        let mut state = self.lock();
        let mut kept = state.by_member.remove(&member).unwrap_or_default();
        kept.retain(|one| !one.is_over());
        let one = kept.pop();
        if !kept.is_empty() {
            state.by_member.insert(member, kept);
        }
        (state.epoch, one)
    }

    /// Returns a resource to the pool. `epoch` comes from `take`. The resource is dropped instead if `give_up` was
    /// called since then, or if the pool for `member` is full.
    pub(super) fn put_back(&self, member: u64, epoch: u64, one: T) {
        let mut state = self.lock();
        if epoch != state.epoch {
            return;
        }
        let kept = state.by_member.entry(member).or_default();
        if kept.len() < KEPT_MAX {
            kept.push(one);
        }
    }

    /// Drops the idle resources of the members that match `is_meant`. Also starts a new epoch, so `put_back` discards
    /// every resource that is now in use, even those of other members.
    pub(super) fn give_up(&self, is_meant: impl Fn(u64) -> bool) {
        let mut state = self.lock();
        state.epoch += 1;
        state.by_member.retain(|member, _| !is_meant(*member));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Numbered(u64, bool);

    impl Perishable for Numbered {
        fn is_over(&self) -> bool {
            self.1
        }
    }

    fn taken(kept: &Pool<Numbered>, member: u64) -> Option<u64> {
        kept.take(member).1.map(|one| one.0)
    }

    #[test]
    fn a_pooled_resource_is_taken_once_and_only_for_its_member() {
        let kept = Pool::default();
        let (epoch, none) = kept.take(1);
        assert!(none.is_none());
        kept.put_back(1, epoch, Numbered(7, false));
        assert_eq!(taken(&kept, 2), None);
        assert_eq!(taken(&kept, 1), Some(7));
        assert_eq!(taken(&kept, 1), None);
    }

    #[test]
    fn a_closed_resource_is_not_reused() {
        let kept = Pool::default();
        kept.put_back(1, 0, Numbered(7, false));
        kept.put_back(1, 0, Numbered(8, true));
        assert_eq!(taken(&kept, 1), Some(7));
        assert_eq!(taken(&kept, 1), None);
    }

    #[test]
    fn idle_resources_per_member_are_limited() {
        let kept = Pool::default();
        (0..9).for_each(|number| kept.put_back(1, 0, Numbered(number, false)));
        assert_eq!([taken(&kept, 1), taken(&kept, 1), taken(&kept, 1)], [Some(1), Some(0), None]);
    }

    #[test]
    fn a_resource_in_use_during_give_up_is_not_pooled_again() {
        let kept = Pool::default();
        let (epoch, _) = kept.take(1);
        kept.put_back(2, epoch, Numbered(5, false));
        kept.give_up(|member| member == 1);
        kept.put_back(1, epoch, Numbered(7, false));
        assert_eq!(taken(&kept, 1), None);
        assert_eq!(taken(&kept, 2), Some(5));
    }
}
