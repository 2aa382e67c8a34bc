//! Records the requests of programs, so that the built-in checkers can verify the cluster's responses.
//!
//! The channels of a machine decode the messages of the key-value, lease and watch services. Programs can also reach the
//! cluster in other ways. The history then takes the missing writes from the members' logs.

mod logged_writes;
mod messages;
mod operations;
#[cfg(test)]
mod tests;
mod verdict;
mod watches;

use std::sync::{Arc, OnceLock};

use detcd_client::OnResponse;
use http::Request;
use jepsen_like::history::{ClientId, MemberId, Micros};
use jepsen_like::workload::Recorder;
use sim::cluster::Cluster;
use tonic::body::Body;

use self::operations::Operations;
pub(crate) use self::verdict::verdict;
use self::watches::Watches;

/// The calls that are not recorded and change nothing.
const HARMLESS: [&str; 2] =
    ["/etcdserverpb.Maintenance/Status", "/etcdserverpb.Cluster/MemberList"];

/// Records the calls of all programs. Clones share the history.
#[derive(Debug, Clone)]
pub(crate) struct Calls {
    recorder: Recorder,
    /// The client addresses of the members, in the order of their numbers.
    pub(crate) endpoints: Arc<[String]>,
    /// The time of the first call that was not recorded.
    first_gap: Arc<OnceLock<Micros>>,
}

/// The client and the member of a call.
#[derive(Debug, Clone, Copy)]
struct Ends {
    client: ClientId,
    member: MemberId,
}

impl Calls {
    pub(crate) fn new(recorder: Recorder, cluster: &Cluster) -> Self {
        let endpoint = |member| format!("{}:2379", cluster.host(member).ip());
        let endpoints = cluster.members().map(endpoint).collect();
        Self { recorder, endpoints, first_gap: Arc::default() }
    }

    pub(crate) fn intercept(
        &self,
        client: ClientId,
        request: Request<Body>,
    ) -> (Request<Body>, OnResponse) {
        let address = request.uri().authority().map(|it| it.as_str());
        let member = (1..).zip(&*self.endpoints).find(|(_, it)| Some(it.as_str()) == address);
        let (member, _) = member.expect("the channel of a machine calls only members");
        let (ends, recorder) = (Ends { client, member }, self.recorder.clone());
        let path = request.uri().path();
        if !messages::may_be_compressed(request.headers()) {
            if path == watches::PATH {
                return messages::observe(request, Watches::new(recorder, ends));
            }
            if let Some(operations) = Operations::new(path, recorder, ends) {
                return messages::observe(request, operations);
            }
        }
        if !HARMLESS.contains(&path) {
            self.note_gap();
        }
        (request, Box::new(|response| response))
    }

    /// Notes that a program may send requests that are not recorded.
    pub(crate) fn note_gap(&self) {
        self.first_gap.get_or_init(|| self.recorder.now());
    }

    /// Completes the history at the end of a run. Returns whether all calls were recorded.
    pub(crate) fn finish(&self, cluster: &Cluster) -> bool {
        let Some(since) = self.first_gap.get() else { return true };
        logged_writes::add(&self.recorder, cluster, *since);
        false
    }
}
