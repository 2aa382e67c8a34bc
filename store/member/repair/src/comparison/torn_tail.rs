//! Settles the doubt of a member whose log may have lost acknowledged frames with its torn tail.
//!
//! The member stays out of Raft until it knows a *floor*: a term and an entry that cover every promise it may have
//! forgotten. It made each promise to a leader or a candidate, so the answers of all other voters give a floor. So does an
//! entry that a leader commits without the member, as in a repair. The member then abstains in the floor's term, and
//! votes as if it had the floor's entry, until it really has it.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};

use detcd_api::peer;
use detcd_api::peer::report_reply::Phase;
use detcd_raft::plausibility::NUMBER_MAX;
use detcd_raft::{LogId, MemberNode, codec, inbound};
use detcd_replica::Exclusion;
use detcd_runtime::Runtime;
use detcd_state::Lineage;
use detcd_telemetry::throttle::Throttle;
use detcd_wal::TORN_TAIL;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft_rt::Instant;
use tonic::Code;

use super::{Comparison, Parts};
use crate::set_aside;

/// In election timeouts.
const ADVICE_AFTER: u32 = 5;

#[derive(Debug, Clone, Copy, Default)]
struct Floor {
    term: u64,
    last: Option<LogId>,
}

impl<R: Runtime> Comparison<R> {
    pub(super) async fn settle_torn_tail(&self) {
        let Parts { replica, raft, log, disk, .. } = &self.member;
        let floor = self.wait_for_floor().await;
        if inbound::abstain(raft, floor.term).await.is_err() {
            return;
        }
        let last = || log.last().map(codec::log_id);
        replica.fencing().set_log_floor(floor.last.filter(|_| last() < floor.last));
        replica.fencing().set_excluded(Exclusion::TornTail, false);
        // The log may end in a later term and before the floor's index. Any entry that reaches the floor will do.
        let mut reaching = None;
        while reaching.is_none_or(|index| log.durable() < index) {
            R::sleep(replica.heartbeat() / 4).await;
            let end = last().map(|last| last.index);
            reaching = (last() >= floor.last).then(|| reaching.unwrap_or(end).min(end));
        }
        replica.fencing().set_log_floor(None);
        let disk = Arc::clone(disk);
        match R::blocking(move || set_aside::torn_tail(&*disk)).await {
            Ok(file) => tracing::info!(file, "no other member misses the log's torn tail"),
            Err(error) => tracing::warn!(%error, "cannot rename the file {TORN_TAIL}"),
        }
    }

    async fn wait_for_floor(&self) -> Floor {
        let replica = &self.member.replica;
        let (begin, mut warnings) = (R::Instant::now(), Throttle::<R>::default());
        let mut voters: BTreeMap<_, _> = self.voters().into_iter().collect();
        loop {
            if let Some(floor) = self.ask_for_floor(&mut voters).await {
                return floor;
            }
            if begin.elapsed() > ADVICE_AFTER * replica.config().election_timeout()
                && warnings.is_due()
            {
                tracing::warn!(
                    "the end of the log is torn or damaged, so this member votes only after all other \
                     voters have answered, or a leader has; start the other members. If they are lost \
                     for good, move the file {TORN_TAIL} away and restart, at the risk of the last writes"
                );
            }
            R::sleep(replica.heartbeat()).await;
        }
    }

    /// Updates `voters` to the membership in the newest log, because the lost frames may have changed it.
    async fn ask_for_floor(&self, voters: &mut BTreeMap<u64, MemberNode>) -> Option<Floor> {
        let Parts { replica, log, .. } = &self.member;
        let lineage = replica.state().cluster_history().lineage.clone();
        let mut asked = voters.clone();
        asked.extend(self.calling_leader.lock().unwrap_or_else(PoisonError::into_inner).clone());
        asked.remove(&replica.member_id());
        let ask = async |(id, node): (u64, MemberNode)| {
            let request = peer::ReportRequest { wants_barrier: true, ..self.request(id) };
            (id, self.ask(request, &node).await)
        };
        let mut answers: FuturesUnordered<_> = asked.into_iter().map(ask).collect();
        let mut floor = Floor { term: 0, last: log.last().map(codec::log_id) };
        let mut heard = vec![replica.member_id()];
        while !voters.keys().all(|id| heard.contains(id)) {
            let (id, reply) = match answers.next().await? {
                (id, Ok(reply)) if reply.term < NUMBER_MAX => (id, reply),
                // Earlier releases take every such tail for a torn write.
                (_, Err(status)) if status.code() == Code::Unimplemented => {
                    return Some(Floor::default());
                }
                _ => continue,
            };
            // Unusable files may hold a promise that nobody can read now, and a replaced directory knows too little.
            let is_replaced = reply.phase() == Phase::Running
                && reply.generation < replica.peers().generation(id);
            if is_replaced || reply.phase() == Phase::UnusableData {
                continue;
            }
            heard.push(id);
            if !lineage.is_related(&Lineage::parse(&reply.lineage)) {
                continue;
            }
            if let Some(barrier) = reply.barrier.filter(|it| it.term < NUMBER_MAX) {
                return Some(Floor {
                    term: barrier.term,
                    last: Some(codec::log_id_from_peer(barrier)),
                });
            }
            let last = reply.last.map(codec::log_id_from_peer);
            floor.term = floor.term.max(reply.term);
            if last > floor.last {
                floor.last = last;
                let node = |it: peer::MemberNode| {
                    (it.id, MemberNode { peer_urls: it.peer_urls, awaits_vote: false })
                };
                *voters = reply.voters.into_iter().map(node).collect();
            }
        }
        Some(floor)
    }
}
