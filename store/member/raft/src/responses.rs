//! Checks the responses of other members to append requests, and converts them for openraft.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_api::peer;
use detcd_api::peer::append_response::Result as Answer;
use detcd_runtime::Runtime;
use detcd_wal as wal;
use openraft::raft::{AppendError, AppendResult};

use super::peers::Peers;
use super::plausibility::{Covered, Flaw, check_reported_id, check_reported_vote};
use super::{TypeConfig, codec};

/// The last entry that each follower has acknowledged, as the leader's term and the entry's index. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Acknowledged(Arc<Mutex<BTreeMap<u64, (u64, u64)>>>);

impl Acknowledged {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, (u64, u64)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads the responses of one follower to the requests of one term.
pub(super) struct Responses<R: Runtime> {
    peers: Peers<R>,
    log: wal::Log<R>,
    acknowledged: Acknowledged,
    follower: u64,
    term: u64,
    /// The index that the follower had acknowledged before the requests were sent.
    acknowledged_before: Option<u64>,
    /// The follower's generation before the requests were sent.
    generation: u64,
}

impl<R: Runtime> Responses<R> {
    /// Must be called before the first request is sent.
    pub(super) fn expect(
        (peers, log, acknowledged): (&Peers<R>, &wal::Log<R>, &Acknowledged),
        follower: u64,
        term: u64,
    ) -> Self {
        let known = acknowledged.lock().get(&follower).copied();
        let acknowledged_before = known.filter(|(then, _)| *then == term).map(|(_, index)| index);
        let generation = peers.generation(follower);
        let (peers, log, acknowledged) = (peers.clone(), log.clone(), acknowledged.clone());
        Self { peers, log, acknowledged, follower, term, acknowledged_before, generation }
    }

    /// Like [`Self::read`], but first checks that the response fits its request. `covered` describes that request, and
    /// is `None` if no request awaits a response.
    pub(super) fn read_to(
        &self,
        covered: Option<Covered>,
        response: peer::AppendResponse,
    ) -> Result<AppendResult<TypeConfig<R>>, Flaw> {
        let checked = covered.map_or(Err("a response has no request"), |it| it.check(&response));
        checked.inspect_err(|flaw| self.peers.report_violation(self.follower, flaw))?;
        self.read(response)
    }

    pub(super) fn read(
        &self,
        response: peer::AppendResponse,
    ) -> Result<AppendResult<TypeConfig<R>>, Flaw> {
        // The process of a replaced directory may still run. Only a new stream names the new generation.
        if self.peers.generation(self.follower) > self.generation {
            return Err("the member's data directory was replaced");
        }
        let last = || self.log.last().map(codec::log_id).map(codec::log_id_to_peer);
        match response.result.ok_or("an append response without a result")? {
            Answer::Matched(matched) => {
                if let Some(id) = matched.log_id {
                    check_reported_id(id, last())?;
                    let mut acknowledged = self.acknowledged.lock();
                    let known = acknowledged.entry(self.follower).or_default();
                    *known = (*known).max((self.term, id.index));
                }
                Ok(Ok(matched.log_id.map(codec::log_id_from_peer)))
            }
            Answer::Conflict(id) => {
                check_reported_id(id, last())?;
                if self.acknowledged_before.is_some_and(|index| id.index <= index) {
                    self.acknowledged.lock().remove(&self.follower);
                    let loss = "the member has lost entries that it had acknowledged; was its disk \
                                rolled back? It receives them again";
                    self.peers.report_violation(self.follower, loss);
                }
                Ok(Err(AppendError::Conflict { log_id: codec::log_id_from_peer(id), hint: None }))
            }
            Answer::HigherVote(vote) => {
                check_reported_vote(vote, self.peers.member_id(), self.term)?;
                Ok(Err(AppendError::HigherVote(codec::vote_from_peer(vote))))
            }
        }
    }
}
