//! Forwards small commands to the leader on one shared stream, which costs much less than a call for each command.
//!
//! A command never waits for the stream. If the stream is closed or full, or the leader's release does not offer it,
//! the command is sent in its own call.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_api::peer::peer_client::PeerClient;
use detcd_api::peer::{ForwardReply, ForwardRequest};
use detcd_runtime::Runtime;
use detcd_transport::Channel;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

/// Maximum number of commands that wait to be sent.
const QUEUED_MAX: usize = 1024;
/// A larger command gets its own call, so that it does not delay the commands after it. A reply has at most a few values.
pub(super) const COMMAND_BYTES_MAX: usize = 32 << 10;

#[derive(Default)]
pub(super) struct ForwardStream {
    open: Mutex<Option<Open>>,
    wanted: Notify,
}

struct Open {
    leader: u64,
    requests: mpsc::Sender<ForwardRequest>,
    waiting: Waiting,
    last_id: u64,
}

/// The senders for the outstanding replies, by request id. `None` after the stream has ended.
type Waiting = Arc<Mutex<Option<BTreeMap<u64, oneshot::Sender<ForwardReply>>>>>;

/// A command that the stream has accepted.
pub(super) struct Sent {
    id: u64,
    reply: oneshot::Receiver<ForwardReply>,
    waiting: Waiting,
}

impl ForwardStream {
    /// Waits until a command has found no open stream.
    pub(super) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Opens the stream, and returns when it has ended.
    pub(super) async fn run<R: Runtime>(&self, leader: u64, mut client: PeerClient<Channel>) {
        let (requests, queued) = mpsc::channel(QUEUED_MAX);
        let waiting: Waiting = Arc::new(Mutex::new(Some(BTreeMap::new())));
        let awaited = Arc::clone(&waiting);
        // A command is not sent if its client has given up while it was queued.
        let queued = ReceiverStream::new(queued).filter(move |request: &ForwardRequest| {
            lock(&awaited).as_ref().is_some_and(|awaited| awaited.contains_key(&request.id))
        });
        let Ok(replies) = client.forward_many(queued).await else { return };
        let open = Open { leader, requests, waiting: Arc::clone(&waiting), last_id: 0 };
        assert!(lock(&self.open).is_none(), "a stream is closed before the next one opens");
        *lock(&self.open) = Some(open);
        // The task outlives a leader change, because the former leader still answers the commands that it has received.
        _ = R::spawn(deliver(replies.into_inner(), waiting)).await;
    }

    pub(super) fn close(&self) {
        *lock(&self.open) = None;
    }

    /// Queues the request. `None` means that the stream will never send it.
    pub(super) fn try_send(&self, request: &ForwardRequest) -> Option<Sent> {
        assert!(request.command.len() <= COMMAND_BYTES_MAX, "only small commands share the stream");
        let mut open = lock(&self.open);
        let Some(open) = open.as_mut().filter(|open| open.leader == request.recipient) else {
            self.wanted.notify_one();
            return None;
        };
        let place = open.requests.try_reserve().ok()?;
        open.last_id += 1;
        let (id, (sender, reply)) = (open.last_id, oneshot::channel());
        let earlier = lock(&open.waiting).as_mut()?.insert(id, sender);
        assert!(earlier.is_none(), "each command of a stream has its own id");
        place.send(ForwardRequest { id, ..request.clone() });
        Some(Sent { id, reply, waiting: Arc::clone(&open.waiting) })
    }
}

impl Sent {
    /// `None` if the stream ended before the reply. The leader may then have executed the command.
    pub(super) async fn reply(mut self) -> Option<ForwardReply> {
        (&mut self.reply).await.ok()
    }
}

impl Drop for Sent {
    fn drop(&mut self) {
        take(&self.waiting, self.id);
    }
}

async fn deliver(mut replies: Streaming<ForwardReply>, waiting: Waiting) {
    while let Ok(Some(reply)) = replies.message().await {
        if let Some(sender) = take(&waiting, reply.id) {
            // Sending fails if the client has just stopped waiting.
            _ = sender.send(reply);
        }
    }
    assert!(lock(&waiting).is_some(), "only the task that delivers the replies ends a stream");
    *lock(&waiting) = None;
}

fn take(waiting: &Waiting, id: u64) -> Option<oneshot::Sender<ForwardReply>> {
    lock(waiting).as_mut()?.remove(&id)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
