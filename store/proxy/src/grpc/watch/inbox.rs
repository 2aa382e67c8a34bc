//! The queue from the feeds to one client stream.

use std::sync::Arc;

use detcd_api::etcdserverpb::WatchResponse;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;

const BYTES_MAX: usize = 8 << 20;
/// What a note costs besides its encoded response.
const NOTE_BYTES: usize = 256;

pub(super) enum Note {
    /// Events or a progress notification. The watcher skips events before the given revision.
    Response(Arc<WatchResponse>, i64),
    /// The member has ended the watcher.
    Canceled(Arc<WatchResponse>),
    /// The watcher has no feed, and needs this revision next.
    Detached(i64),
    Failed(Status),
}

pub(super) struct Letter {
    /// The serial of the watcher.
    pub(super) watcher: u64,
    pub(super) note: Note,
    _room: Option<OwnedSemaphorePermit>,
}

/// The channel needs no limit: `room` limits the responses, and each watcher has at most one other note.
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

    /// Whether a response of any size fits.
    pub(super) fn has_room(&self) -> bool {
        self.room.available_permits() >= BYTES_MAX / 2
    }

    /// Queues a note of this size, unless the queue is full.
    pub(super) fn offer(&self, watcher: u64, note: Note, bytes: usize) -> bool {
        let bytes = (NOTE_BYTES + bytes).min(BYTES_MAX / 2) as u32;
        let Ok(room) = self.room.clone().try_acquire_many_owned(bytes) else { return false };
        self.letters.send(Letter { watcher, note, _room: Some(room) }).is_ok()
    }

    /// Tells a watcher why it has lost its feed, even if the queue is full.
    pub(super) fn part(&self, watcher: u64, note: Note) {
        // The client may be gone.
        let _ = self.letters.send(Letter { watcher, note, _room: None });
    }
}
