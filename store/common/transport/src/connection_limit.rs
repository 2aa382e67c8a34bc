//! Limits the number of connections.
//!
//! A client could cheaply use up the limit with connections that it never uses. So at the limit, a new connection
//! evicts the oldest connection that has not carried a request yet. If all have carried one, the new connection is
//! refused.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_runtime::stop::Stop;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Decides which connections may stay open. Clones share the limit.
#[derive(Debug, Clone)]
pub(super) struct Admission {
    places: Arc<Semaphore>,
    places_max: u32,
    unused: Arc<Mutex<Unused>>,
}

/// Connections that have not carried a request yet.
#[derive(Debug, Default)]
struct Unused {
    next: u64,
    /// Each connection's eviction signal, oldest first.
    connections: BTreeMap<u64, Stop>,
}

/// A connection's slot within the connection limit. Dropping it frees the slot.
#[derive(Debug)]
pub(super) struct Place {
    number: u64,
    is_used: AtomicBool,
    evicted: Stop,
    admission: Admission,
    _permit: OwnedSemaphorePermit,
}

impl Admission {
    pub(super) fn new(connections_max: usize) -> Self {
        let places_max = u32::try_from(connections_max).unwrap_or(u32::MAX);
        let permits = usize::try_from(places_max).unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
        Self {
            places: Arc::new(Semaphore::new(permits)),
            places_max: u32::try_from(permits).unwrap_or(u32::MAX),
            unused: Arc::default(),
        }
    }

    /// Returns a slot for a new connection, and evicts an unused connection if necessary. `None` if all slots hold
    /// connections that have carried a request.
    pub(super) async fn enter(&self) -> Option<Place> {
        let permit = match self.places.clone().try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) if !self.evict_oldest() => return None,
            // This wait is short: the evicted connection frees its slot as soon as its task runs.
            Err(_) => self.places.clone().acquire_owned().await.ok()?,
        };
        let mut unused = self.unused();
        let (number, evicted) = (unused.next, Stop::default());
        unused.next += 1;
        unused.connections.insert(number, evicted.clone());
        Some(Place {
            number,
            is_used: AtomicBool::new(false),
            evicted,
            admission: self.clone(),
            _permit: permit,
        })
    }

    /// Closes the oldest connection that has not carried a request. Returns false if there is none.
    pub(super) fn evict_oldest(&self) -> bool {
        let oldest = self.unused().connections.pop_first();
        oldest.inspect(|(_, evicted)| evicted.stop()).is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        u32::try_from(self.places.available_permits()) == Ok(self.places_max)
    }

    pub(super) async fn emptied(&self) {
        let ended = self.places.acquire_many(self.places_max).await;
        assert!(ended.is_ok(), "the semaphore is never closed");
    }

    fn unused(&self) -> MutexGuard<'_, Unused> {
        self.unused.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    /// Records a request. After the first request, the connection is never evicted. Returns false if the connection was
    /// already evicted; the request must not be executed then.
    pub(super) fn take_request(&self) -> bool {
        if !self.is_used.load(Ordering::Relaxed) {
            let was_unused = self.admission.unused().connections.remove(&self.number).is_some();
            self.is_used.store(was_unused, Ordering::Relaxed);
        }
        self.is_used.load(Ordering::Relaxed)
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    pub(super) async fn evicted(&self) {
        self.evicted.stopped().await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.admission.unused().connections.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_new_connection_replaces_the_oldest_without_a_request() {
        let admission = Admission::new(3);
        let used = admission.enter().await.unwrap();
        let old = admission.enter().await.unwrap();
        let young = admission.enter().await.unwrap();
        assert!(used.take_request());
        let mut next = Box::pin(admission.enter());
        assert!((&mut next).now_or_never().is_none());
        assert!(old.evicted().now_or_never().is_some());
        assert!(young.evicted().now_or_never().is_none());
        assert!(used.evicted().now_or_never().is_none());
        assert!(!old.take_request(), "an evicted connection accepts no request");
        drop(old);
        assert!(next.await.is_some());
    }

    #[tokio::test]
    async fn a_new_connection_is_refused_when_all_are_in_use() {
        let admission = Admission::new(1);
        let place = admission.enter().await.unwrap();
        assert!(place.take_request());
        assert!(admission.enter().await.is_none());
        assert!(place.is_used() && place.evicted().now_or_never().is_none());
        drop(place);
        let last = admission.enter().await.unwrap();
        let mut emptied = Box::pin(admission.emptied());
        assert!((&mut emptied).now_or_never().is_none());
        drop(last);
        emptied.await;
    }
}
