//! The effect of the lock service on keys: each waiting client has a key with the lock's name as its prefix, and the
//! oldest key owns the lock.

use super::read::header;
use super::{Span, State, Unanswerable};
use crate::history::{
    Blob, KeyValue, LockRequest, LockResponse, PutRequest, Response, lock_key, lock_prefix,
};

impl State {
    /// Applies one write of the lock service. A `Lock` request puts the client's key. Applying the same request again
    /// deletes the key, which models a client that stops waiting. `Unlock` deletes the key.
    pub(super) fn step_lock(&mut self, request: &LockRequest) -> Response {
        let revision = self.revision + 1;
        match request {
            LockRequest::Lock { name, lease } => {
                let key = lock_key(name, *lease);
                if self.at(key.as_bytes(), self.revision).is_some() {
                    self.tombstone(key.clone(), revision);
                } else {
                    let lease = *lease;
                    let put = PutRequest { key: key.clone(), lease, ..PutRequest::default() };
                    self.write(&put, revision);
                }
                self.revision = revision;
                Response::Lock(LockResponse::Lock { header: header(revision), key })
            }
            LockRequest::Unlock { key } => {
                if self.at(key.as_bytes(), self.revision).is_some() {
                    self.tombstone(key.clone(), revision);
                    self.revision = revision;
                }
                Response::Lock(LockResponse::Unlock { header: header(self.revision) })
            }
        }
    }

    /// The response to a lock or unlock request that completes at revision `current`. A lock
    /// request fails unless the client owns the lock at this revision. An unlock request fails if
    /// the key still exists.
    pub(super) fn lock_answer_at(
        &self,
        request: &LockRequest,
        current: i64,
    ) -> Result<Response, Unanswerable> {
        let header = header(current);
        match request {
            LockRequest::Lock { name, lease } => {
                let key = lock_key(name, *lease);
                match self.lock_owner_at(name, current) {
                    Some(owner) if owner == key => {
                        Ok(Response::Lock(LockResponse::Lock { header, key }))
                    }
                    Some(_) | None => Err(Unanswerable::NotOwner),
                }
            }
            LockRequest::Unlock { key } => match self.at(key.as_bytes(), current) {
                None => Ok(Response::Lock(LockResponse::Unlock { header })),
                Some(_) => Err(Unanswerable::NotOwner),
            },
        }
    }

    pub fn lock_owner_at(&self, name: &Blob, revision: i64) -> Option<Blob> {
        self.oldest_waiter(name, revision).map(|kv| kv.key.clone())
    }

    pub(crate) fn oldest_waiter(&self, name: &Blob, revision: i64) -> Option<&KeyValue> {
        let (prefix, end) = (lock_prefix(name), Blob::from([name.as_bytes(), b"0"].concat()));
        self.span_at(&Span::new(&prefix, &end), revision).min_by_key(|kv| kv.create_revision)
    }
}
