//! Asks all other members for their reports, and finds how each one's data relates to this member's.

use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::sync::atomic::Ordering::Relaxed;

use detcd_api::peer::report_reply::Phase;
use detcd_api::peer::{self, LogId};
use detcd_machine::Fingerprint;
use detcd_raft::peers::Purpose;
use detcd_raft::plausibility::fit_one_log;
use detcd_raft::{MemberNode, codec, leader_of};
use detcd_replica::Member;
use detcd_replica::evidence::Conflict;
use detcd_runtime::Runtime;
use detcd_state::{CheckProgress, Lineage};
use futures_util::future::join_all;
use openraft_rt::WatchReceiver;
use tonic::{Code, Status};

use super::verdict::{Opinion, Relation};
use super::{Comparison, report};
use crate::service::comparison_client_on;

/// This member's data before it asked.
struct Own {
    applied: LogId,
    purged: Option<LogId>,
    term: u64,
    /// A term and its leader.
    followed: Option<(u64, u64)>,
    lineage: Lineage,
    generation: u64,
    fingerprint: Option<Fingerprint>,
}

pub(super) struct Survey {
    own: Own,
    replies: BTreeMap<u64, (Member, peer::ReportReply)>,
    pub(super) opinions: Vec<Opinion>,
    pub(super) is_voter: bool,
    /// Whether the fingerprint stems from a check that began after the request `checks_wanted`.
    pub(super) is_checked: bool,
    pub(super) checks_wanted: u64,
    /// The fingerprint stems from a check at this index or a later one.
    pub(super) check_index: u64,
    /// Whether another member had asked with a different fingerprint before this survey began.
    pub(super) is_contradicted: bool,
    /// For each member with another state, the first entry that is known to differ.
    pub(super) first_differences: BTreeMap<u64, u64>,
}

impl Survey {
    fn replies(&self) -> impl Iterator<Item = (&Opinion, &peer::ReportReply)> {
        self.opinions.iter().filter_map(|it| Some((it, &self.replies.get(&it.id)?.1)))
    }

    /// Whether a member with the same history knows a later generation of this member.
    pub(super) fn is_replaced(&self) -> bool {
        self.replies().any(|(opinion, reply)| {
            opinion.shares_history() && reply.sender_generation > self.own.generation
        })
    }

    /// The members that are fenced, or that have another history.
    pub(super) fn odd_members(&self) -> impl Iterator<Item = u64> {
        let is_odd = |opinion: &Opinion, reply: &peer::ReportReply| {
            matches!(opinion.relation, Relation::OtherHistory { .. })
                || (reply.is_fenced && opinion.shares_history())
        };
        self.replies().filter(move |(opinion, reply)| is_odd(opinion, reply)).map(|(it, _)| it.id)
    }

    /// The members that have the same fingerprint and are not fenced.
    pub(super) fn agreeing_members(&self) -> impl Iterator<Item = u64> {
        let same = self.replies().filter(|(it, _)| it.relation == Relation::Same);
        same.filter(|(_, reply)| !reply.is_fenced).map(|(it, _)| it.id)
    }

    /// The members without a comparable fingerprint, each with two applied indexes: this member's and theirs.
    pub(super) fn undecided(&self) -> impl Iterator<Item = (u64, [u64; 2])> {
        let undecided = self.replies().filter(|(it, _)| it.relation == Relation::Undecided);
        undecided.map(|(it, reply)| {
            (it.id, [self.own.applied.index, reply.applied.map_or(0, |applied| applied.index)])
        })
    }

    /// The members that dispute this member's data. Only those count that have purged this member's last applied entry,
    /// because this member cannot check their claim.
    pub(super) fn accusers(&self) -> impl Iterator<Item = &Opinion> {
        let accuses = |opinion: &Opinion, reply: &peer::ReportReply| {
            opinion.relation == Relation::Undecided
                && reply.first_index > self.own.applied.index
                && reply.disputed_generation >= Some(self.own.generation)
        };
        self.replies().filter(move |(opinion, reply)| accuses(opinion, reply)).map(|(it, _)| it)
    }

    pub(super) fn is_unanimous(&self) -> bool {
        let is_final = |it: &Opinion| matches!(it.relation, Relation::Same | Relation::Unable);
        self.is_checked && self.opinions.iter().all(is_final) && self.odd_members().next().is_none()
    }
}

impl<R: Runtime> Comparison<R> {
    /// A request that asks for no comparison.
    pub(super) fn request(&self, recipient: u64) -> peer::ReportRequest {
        let replica = &self.member.replica;
        peer::ReportRequest {
            cluster_id: replica.peers().cluster_id(),
            recipient,
            sender: replica.member_id(),
            process: self.process,
            is_fenced: replica.fencing().is_fenced(),
            ..Default::default()
        }
    }

    pub(super) async fn ask(
        &self,
        request: peer::ReportRequest,
        node: &MemberNode,
    ) -> Result<peer::ReportReply, Status> {
        let id = request.recipient;
        let (replica, config) = (&self.member.replica, self.member.replica.config());
        let is_slow = request.wants_barrier || request.log_from > 0;
        let limit = 2 * if is_slow { config.request_timeout() } else { config.election_timeout() };
        let asking = async {
            let channel = replica.peers().channel(id, node, Purpose::Control).await;
            let channel = channel.map_err(|error| Status::unavailable(error.to_string()))?;
            Ok(comparison_client_on(channel).report(request).await?.into_inner())
        };
        let answer = R::timeout(limit, asking).await;
        let answer = answer.map_err(|_| Status::deadline_exceeded("no answer"))?;
        answer.inspect(|reply| self.end_if_doubled(id, reply))
    }

    pub(super) async fn survey(&self) -> Survey {
        let (replica, state) = (&self.member.replica, self.member.replica.state());
        let findings = replica.evidence().findings();
        let is_checked = self.is_checked(&findings);
        let check_index = match state.check_progress() {
            CheckProgress::Done { index } => index,
            CheckProgress::Missing | CheckProgress::Hashing => 0,
        };
        let is_contradicted = self.is_contradicted.load(Relaxed);
        let applied = state.with_last_applied(|_, last_applied| last_applied.position);
        let followed = {
            let metrics = self.member.raft.server_metrics();
            let metrics = metrics.borrow_watched();
            leader_of(&metrics).map(|leader| (metrics.vote.leader_id.term, leader))
        };
        let own = Own {
            applied: codec::log_id_to_peer(codec::log_id(applied)),
            term: replica.status().raft_term.max(applied.term),
            purged: self.member.log.purged().map(codec::log_id).map(codec::log_id_to_peer),
            followed,
            lineage: state.cluster_history().lineage.clone(),
            generation: replica.peers().own_generation(),
            fingerprint: state.fingerprint(applied.index),
        };
        let (this, others): (Vec<_>, Vec<_>) =
            self.known_members().into_iter().partition(|it| it.id == replica.member_id());
        let leader = this.iter().filter(|it| replica.leadership().leader() == Some(it.id));
        let leader_urls: Vec<_> = leader.flat_map(|it| it.peer_urls.clone()).collect();
        let answers = join_all(others.iter().map(|member| {
            let (index, fingerprint) = (applied.index, own.fingerprint.map(report::to_peer));
            let leader_urls = leader_urls.clone();
            let request =
                peer::ReportRequest { index, fingerprint, leader_urls, ..self.request(member.id) };
            async move { self.ask(request, &node_of(member)).await }
        }));
        let answers = answers.await;
        let mut survey = Survey {
            is_voter: this.iter().any(|it| !it.is_learner),
            is_checked: is_checked && own.fingerprint.is_some(),
            checks_wanted: findings.checks_wanted,
            check_index,
            is_contradicted,
            own,
            replies: BTreeMap::new(),
            opinions: Vec::new(),
            first_differences: BTreeMap::new(),
        };
        for (member, answer) in others.into_iter().zip(answers) {
            self.add_answer(&mut survey, member, answer);
        }
        // Only the logs can show that such a member has the same history again.
        if findings.disputes.values().any(|it| it.conflict == Conflict::History) {
            self.compare_logs(&mut survey).await;
        }
        survey
    }

    /// A founder that has applied nothing has no member list. Only the leader can tell it that it was replaced.
    fn known_members(&self) -> Vec<Member> {
        let mut members = self.member.replica.cluster().members();
        if members.is_empty() {
            let leader = self.calling_leader.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let member = |(id, node): (u64, MemberNode)| Member {
                id,
                peer_urls: node.peer_urls,
                ..Member::default()
            };
            members.extend(leader.map(member));
        }
        members
    }

    fn add_answer(
        &self,
        survey: &mut Survey,
        member: Member,
        answer: Result<peer::ReportReply, Status>,
    ) {
        let state = self.member.replica.state();
        let (id, generation) = (member.id, state.generation(member.id));
        let relation = match &answer {
            Ok(reply) => relation(&survey.own, (id, reply), generation),
            Err(status) if status.code() == Code::Unimplemented => Relation::Unable,
            Err(_) => Relation::Silent,
        };
        let error = answer.as_ref().err().map(Status::message);
        tracing::debug!(member = format!("{id:x}"), ?relation, error, "compared the data");
        let reply = answer.unwrap_or_default();
        survey.opinions.push(Opinion {
            id,
            is_voter: !member.is_learner,
            is_copy: reply.is_copy,
            generation: reply.generation.max(generation),
            relation,
            has_same_log: false,
        });
        let index = survey.own.applied.index;
        if let Relation::OtherState(_) = relation {
            let pairs = state.fingerprints_up_to(index).into_iter().zip(&reply.earlier_values);
            let differing = pairs.take_while(|(own, theirs)| own != *theirs).count() as u64;
            survey.first_differences.insert(id, index.saturating_sub(differing.saturating_sub(1)));
        }
        survey.replies.insert(id, (member, reply));
    }

    /// Finds other histories that have the same terms at the same indexes.
    pub(super) async fn compare_logs(&self, survey: &mut Survey) {
        let index = survey.own.applied.index;
        let first = self.member.log.purged().map_or(1, |purged| purged.index + 1);
        for opinion in survey.opinions.iter_mut().filter(|it| it.shares_history()) {
            let (member, reply) = &survey.replies[&opinion.id];
            let index = index.min(reply.applied.map_or(0, |applied| applied.index));
            let log_from = first.max(reply.first_index);
            if log_from > index {
                continue;
            }
            let request = peer::ReportRequest { index, log_from, ..self.request(member.id) };
            let theirs =
                self.ask(request, &node_of(member)).await.ok().and_then(|it| it.log_checksum);
            match theirs.zip(self.member.log_store.checksum(log_from..=index).await) {
                Some((theirs, own)) if theirs == own => opinion.has_same_log = true,
                Some(_) => opinion.relation = Relation::OtherHistory { leads: reply.is_leader },
                // The logs have changed meanwhile, so the next survey must decide.
                None => opinion.relation = Relation::Silent,
            }
        }
    }
}

fn node_of(member: &Member) -> MemberNode {
    MemberNode { peer_urls: member.peer_urls.clone(), awaits_vote: false }
}

/// `generation` is the newest one that this member knows of the other member.
fn relation(own: &Own, (id, reply): (u64, &peer::ReportReply), generation: u64) -> Relation {
    match reply.phase() {
        Phase::Running => {}
        Phase::UnusableData => return Relation::Silent,
        Phase::NoData => return Relation::NoData,
    }
    // A leader of an earlier term may merely be deposed, unless it has forgotten that it led a later one.
    let may_be_deposed =
        reply.term < own.term && own.followed.is_none_or(|it| it.1 != id || it.0 <= reply.term);
    let leads = reply.is_leader && !may_be_deposed;
    let lineage = Lineage::parse(&reply.lineage);
    // This is no conflict, because a new member has the older lineage until it has applied the forced recovery.
    if own.lineage.is_related(&lineage) && own.lineage.was_forced_since(&lineage) {
        return Relation::Silent;
    }
    if !own.lineage.is_related(&lineage) {
        return match own.lineage.is_deliberate() {
            true => Relation::Abandoned,
            false => Relation::OtherHistory { leads: reply.is_leader && !reply.is_fenced },
        };
    }
    let lacks_entries = leads && reply.last.map_or(0, |last| last.index) < own.applied.index;
    // A leader must have all committed entries, even before it applies them. A deposed one may have others.
    let is_applied = |entry: &LogId| reply.applied.is_some_and(|it| entry.index <= it.index);
    let entry = reply.entry.filter(|it| leads || !reply.is_leader || is_applied(it));
    let mut committed = [reply.applied, entry].into_iter().flatten();
    // The entries of two leaders of one term have equal ids.
    let is_rival = leads && own.followed.is_some_and(|it| it.0 == reply.term && it.1 != id);
    let fits = |id| [own.applied].into_iter().chain(own.purged).all(|own| fit_one_log(id, own));
    if lacks_entries || is_rival || !committed.all(fits) {
        return Relation::OtherHistory { leads };
    }
    match own.fingerprint.zip(reply.fingerprint.map(report::from_peer)) {
        _ if reply.generation < generation => Relation::Silent,
        Some((own, theirs)) if own == theirs => Relation::Same,
        // Each check has a random id, so the members have applied different entries.
        Some((own, theirs)) if own.check != theirs.check => Relation::OtherHistory { leads },
        Some((_, theirs)) => Relation::OtherState(theirs.value),
        None => Relation::Undecided,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn id(term: u64, index: u64) -> Option<LogId> {
        Some(LogId { term, node_id: 0, index })
    }

    fn own(lineage: &str) -> Own {
        Own {
            applied: id(3, 20).unwrap(),
            purged: id(2, 8),
            term: 4,
            followed: Some((4, 2)),
            lineage: Lineage::parse(lineage),
            generation: 0,
            fingerprint: Some(Fingerprint { check: 7, value: 1 }),
        }
    }

    fn reply() -> peer::ReportReply {
        peer::ReportReply {
            lineage: "0.a".into(),
            generation: 1,
            applied: id(3, 10),
            last: id(3, 10),
            ..Default::default()
        }
    }

    fn relation_to(lineage: &str, change: impl FnOnce(&mut peer::ReportReply)) -> Relation {
        let mut reply = reply();
        change(&mut reply);
        relation(&own(lineage), (3, &reply), 1)
    }

    #[test]
    fn an_unapplied_entry_shows_another_history_unless_its_leader_may_be_deposed() {
        for (term, expected) in
            [(5, Relation::OtherHistory { leads: true }), (2, Relation::Undecided)]
        {
            let relation = relation_to("0.a", |it| {
                (it.is_leader, it.term) = (true, term);
                (it.applied, it.entry, it.last) = (id(2, 10), id(term, 20), id(term, 25));
            });
            assert_eq!(relation, expected);
        }
    }

    #[test]
    fn committed_entries_that_fit_no_single_log_are_another_history() {
        let other = |leads| Relation::OtherHistory { leads };
        assert_eq!(relation_to("0.a", |_| {}), Relation::Undecided);
        assert_eq!(relation_to("0.a", |it| it.applied = id(4, 10)), other(false));
        assert_eq!(relation_to("0.a", |it| it.applied = id(3, 7)), other(false));
        let ahead = |entry| relation_to("0.a", |it| (it.applied, it.entry) = (id(5, 30), entry));
        assert_eq!([ahead(id(3, 20)), ahead(id(5, 20))], [Relation::Undecided, other(false)]);
        let leading = |term| relation_to("0.a", |it| (it.is_leader, it.term) = (true, term));
        assert_eq!([leading(3), leading(5)], [Relation::Undecided, other(true)]);
        let with_all_entries = |term| {
            relation_to("0.a", |it| (it.is_leader, it.term, it.last) = (true, term, id(term, 30)))
        };
        assert_eq!([5, 4].map(with_all_entries), [Relation::Undecided, other(true)]);
    }

    #[test]
    fn a_leader_that_has_forgotten_its_later_term_is_not_merely_deposed() {
        let reply = peer::ReportReply { is_leader: true, term: 3, ..reply() };
        let relations = [2, 3].map(|id| relation(&own("0.a"), (id, &reply), 1));
        assert_eq!(relations, [Relation::OtherHistory { leads: true }, Relation::Undecided]);
    }

    #[test]
    fn a_restore_or_a_forced_recovery_abandons_other_lineages() {
        assert_eq!(relation_to("0.b", |_| {}), Relation::OtherHistory { leads: false });
        let relations = ["5.b", "0.a.c"].map(|own| relation_to(own, |_| {}));
        assert_eq!(relations, [Relation::Abandoned, Relation::Silent]);
    }

    #[test]
    fn a_replaced_directory_has_no_opinion() {
        let with = |generation, value| {
            let fingerprint = Some(peer::Fingerprint { check: 7, value });
            relation_to("0.a", |it| (it.generation, it.fingerprint) = (generation, fingerprint))
        };
        assert_eq!([with(1, 1), with(1, 2)], [Relation::Same, Relation::OtherState(2)]);
        assert_eq!([with(0, 1), with(0, 2)], [Relation::Silent; 2]);
    }
}
