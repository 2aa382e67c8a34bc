//! The queue that carries responses from upstream watches ("feeds") to one client's watch stream.

use std::sync::Arc;

use detcd_api::etcdserverpb::WatchResponse;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;

const BYTES_MAX: usize = 8 << 20;
/// Overhead charged against `BYTES_MAX` for each note, on top of its encoded response.
const NOTE_BYTES: usize = 256;

pub(super) enum Note {
    /// Events or a progress notification. The watcher skips events before the given revision.
    Response(Arc<WatchResponse>, i64),
    /// The member canceled the watch, for example after a compaction.
    Canceled(Arc<WatchResponse>),
    /// The watcher no longer has an upstream watch, and must open a new one at this revision.
    Detached(i64),
    Failed(Status),
}

pub(super) struct Letter {
    /// The recipient's proxy-wide id, from `Watches::serial`.
    pub(super) watcher: u64,
    pub(super) note: Note,
    _room: Option<OwnedSemaphorePermit>,
}

/// The sending half of the queue. The channel can be unbounded: `room` caps the bytes of queued responses, and each
/// watcher has at most one note of another kind queued.
#[derive(Clone)]
pub(super) struct Inbox {
    letters: mpsc::UnboundedSender<Letter>,
    room: Arc<Semaphore>,
}

impl Inbox {
    pub(super) fn new() -> (Self, mpsc::UnboundedReceiver<Letter>) {
        let (letters, receiver) = mpsc::unbounded_channel();
        (Self { letters, room: Arc::new(Semaphore::new(BYTES_MAX)) }, receiver)
    }

    /// Whether the next `offer` will fit. A note is charged at most `BYTES_MAX / 2`, however large it is.
    pub(super) fn has_room(&self) -> bool {
        self.room.available_permits() >= BYTES_MAX / 2
    }

    /// Queues `note`, whose encoded size is `bytes`. Returns false if the queue is full or the client is gone.
    pub(super) fn offer(&self, watcher: u64, note: Note, bytes: usize) -> bool {
        let bytes = (NOTE_BYTES + bytes).min(BYTES_MAX / 2) as u32;
        let Ok(room) = self.room.clone().try_acquire_many_owned(bytes) else { return false };
        self.letters.send(Letter { watcher, note, _room: Some(room) }).is_ok()
    }

    /// Queues a note that tells a watcher why its upstream watch has ended. This ignores the queue's size limit.
    pub(super) fn part(&self, watcher: u64, note: Note) {
        // The client may be gone.
        let _ = self.letters.send(Letter { watcher, note, _room: None });
    }
}
