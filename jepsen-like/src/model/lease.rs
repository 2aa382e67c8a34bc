//! The effect of leases on keys. A key belongs to the lease of its last put. When the lease ends, all its keys are
//! deleted at one revision (etcd's lease API).

use super::read::header;
use super::{Span, State, Unanswerable};
use crate::history::{Blob, LeaseId, LeaseRequest, LeaseResponse, Response};

impl State {
    /// The keys attached to the lease, in key order.
    pub fn attached(&self, lease: LeaseId) -> Vec<Blob> {
        self.attached_at(lease, i64::MAX)
    }

    /// The keys attached to the lease at a revision, in key order.
    pub fn attached_at(&self, lease: LeaseId, revision: i64) -> Vec<Blob> {
        let live = self.span_at(&Span::everything(), revision);
        live.filter(|kv| kv.lease == lease).map(|kv| kv.key.clone()).collect()
    }

    /// Deletes the lease's keys at one revision. Returns false if the lease has no keys.
    pub fn expire(&mut self, lease: LeaseId) -> bool {
        let revision = self.revision + 1;
        let keys = self.attached(lease);
        keys.iter().for_each(|key| self.tombstone(key.clone(), revision));
        if !keys.is_empty() {
            self.revision = revision;
        }
        !keys.is_empty()
    }

    /// The response to a lease request. The model does not track leases, so only the header and the
    /// attached keys are exact.
    pub(super) fn lease_answer_at(
        &self,
        request: &LeaseRequest,
        current: i64,
    ) -> Result<Response, Unanswerable> {
        let header = header(current);
        Ok(Response::Lease(match *request {
            LeaseRequest::Grant { id, ttl } => LeaseResponse::Grant { header, id, ttl },
            LeaseRequest::Revoke { id } => {
                if !self.attached_at(id, current).is_empty() {
                    return Err(Unanswerable::Changes);
                }
                LeaseResponse::Revoke { header }
            }
            LeaseRequest::KeepAlive { id } => LeaseResponse::KeepAlive { header, id, ttl: 0 },
            LeaseRequest::TimeToLive { id, .. } => {
                let keys = self.attached_at(id, current);
                LeaseResponse::TimeToLive { header, id, ttl: 0, granted_ttl: 0, keys }
            }
            LeaseRequest::List => LeaseResponse::List { header, leases: Vec::new() },
        }))
    }
}
