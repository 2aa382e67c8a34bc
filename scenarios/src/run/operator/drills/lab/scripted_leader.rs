//! An impostor that answers a follower's requests as a leader would, or as a script says.

use detcd_api::peer::*;
use prost::Message;

use super::Lab;
use crate::run::shared::Shared;

#[derive(Debug, Default)]
pub(super) struct Script {
    /// The follower must apply this index before it answers its client.
    pub(super) index: u64,
    /// The error for the next request.
    pub(super) error: Option<PeerError>,
    /// The refusal of the next membership change.
    pub(super) refusal: Option<MembershipRefusal>,
    /// The methods of the requests that clients have caused.
    pub(super) requests: Vec<String>,
    /// The count of `Progress` calls.
    pub(super) probes: u64,
}

/// The time that every lease has left, in seconds.
const TTL: i64 = 9;

impl Script {
    /// Every command fails with "key not found". `id` is that of a command on a stream.
    fn respond(&mut self, method: &str, id: u64) -> Option<Vec<u8>> {
        let (index, error) = (self.index, self.error.map(i32::from));
        let response = match method {
            "Forward" | "ForwardMany" => {
                use forward_reply::Result;
                let result = Some(outcome::Result::Rejection(Rejection::KeyNotFound.into()));
                let outcome = Result::Outcome(Outcome { revision: 1, result });
                let result = Some(error.map_or(outcome, Result::Error));
                ForwardReply { index: error.map_or(index, |_| 0), result, id }.encode_to_vec()
            }
            "ReadIndex" => {
                use read_index_reply::Result;
                let result = Some(error.map_or(Result::Index(index), Result::Error));
                ReadIndexReply { result, term: 0 }.encode_to_vec()
            }
            "LeaseRenew" => {
                use lease_renew_reply::Result;
                let result = Some(error.map_or(Result::Ttl(TTL), Result::Error));
                LeaseRenewReply { result }.encode_to_vec()
            }
            "LeaseTimeToLive" => {
                use lease_time_to_live_reply::{Lease, Result};
                let lease = Result::Lease(Lease { ttl: TTL, granted_ttl: TTL, keys: Vec::new() });
                let result = Some(error.map_or(lease, Result::Error));
                LeaseTimeToLiveReply { result }.encode_to_vec()
            }
            "Reconfigure" => {
                let refusal = self.refusal.take().map(i32::from);
                let index = error.or(refusal).map_or(index, |_| 0);
                let (refusal, error) = (refusal.unwrap_or(0), error.unwrap_or(0));
                ReconfigureReply { index, refusal, error }.encode_to_vec()
            }
            "Progress" => {
                self.probes += 1;
                return Some(ProgressReply::default().encode_to_vec());
            }
            _ => return None,
        };
        self.error = None;
        self.requests.push(method.to_owned());
        Some(response)
    }
}

impl Lab {
    pub(super) fn script(&self, member: usize) -> Shared<Script> {
        let script = Shared::<Script>::default();
        let shared = script.clone();
        self.impersonate(member, move |method, request| {
            let id = request.get_field_by_name("id").and_then(|id| id.as_u64());
            shared.lock().respond(method.name(), id.unwrap_or(0)).into_iter().collect()
        });
        script
    }
}
