//! The queue that carries responses from upstream watches ("feeds") to one client's watch stream.

use std::sync::Arc;

use detcd_api::etcdserverpb::WatchResponse;
use detcd_budget::{Account, Charge, Reason};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;

use crate::grpc::memory;

const BYTES_MAX: usize = 8 << 20;
/// Overhead charged against `BYTES_MAX` for each notification, on top of its encoded response.
const OVERHEAD_BYTES: usize = 256;

pub(super) enum Notification {
    /// Events or a progress notification. The watcher skips events before the given revision.
    Response(Arc<WatchResponse>, i64),
    /// The member canceled the watch, for example after a compaction.
    Canceled(Arc<WatchResponse>),
    /// The watcher no longer has an upstream watch, and must open a new one at this revision.
    Detached(i64),
    Failed(Status),
}

pub(super) struct Delivery {
    /// The recipient's proxy-wide id, from `Watches::serial`.
    pub(super) watcher: u64,
    pub(super) notification: Notification,
    pub(super) charge: Charge,
    _room: Option<OwnedSemaphorePermit>,
}

/// The sending half of the queue. The channel can be unbounded: `room` caps the bytes of queued responses, and each
/// watcher has at most one notification of another kind queued.
#[derive(Clone)]
pub(super) struct Inbox {
    deliveries: mpsc::UnboundedSender<Delivery>,
    room: Arc<Semaphore>,
    pub(super) account: Account,
}

impl Inbox {
    pub(super) fn new(account: Account) -> (Self, mpsc::UnboundedReceiver<Delivery>) {
        let (deliveries, receiver) = mpsc::unbounded_channel();
        (Self { deliveries, room: Arc::new(Semaphore::new(BYTES_MAX)), account }, receiver)
    }

    /// Whether the queue can take an `offer`. A notification is charged at most `BYTES_MAX / 2`, however large it is.
    pub(super) fn has_room(&self) -> bool {
        self.room.available_permits() >= BYTES_MAX / 2 && self.may_grow()
    }

    /// A backlog takes only spare memory, so that the connection's other streams keep some.
    fn may_grow(&self) -> bool {
        self.room.available_permits() == BYTES_MAX || self.account.response(0).has_spare_room()
    }

    /// Queues `notification`, whose encoded size is `bytes`. Returns false if there is no room or the client is gone.
    pub(super) fn offer(&self, watcher: u64, notification: Notification, bytes: usize) -> bool {
        if !self.may_grow() {
            self.account.report(Reason::Memory);
            return false;
        }
        let Some(charge) = memory::try_reserve(&self.account, OVERHEAD_BYTES + bytes) else {
            return false;
        };
        let bytes = (OVERHEAD_BYTES + bytes).min(BYTES_MAX / 2) as u32;
        let Ok(room) = self.room.clone().try_acquire_many_owned(bytes) else { return false };
        self.deliveries.send(Delivery { watcher, notification, charge, _room: Some(room) }).is_ok()
    }

    /// Queues a notification that tells a watcher why its upstream watch has ended. This ignores the queue's size limit.
    pub(super) fn send_last(&self, watcher: u64, notification: Notification) {
        // The client may be gone.
        let _ = self.deliveries.send(Delivery {
            watcher,
            notification,
            charge: Charge::default(),
            _room: None,
        });
    }
}
