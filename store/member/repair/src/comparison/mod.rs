//! Compares this member's data with that of all other members, all the time.
//!
//! `survey` asks the members, `report` answers them, and `verdict` decides. This module acts on the verdict.

mod alarms;
mod checks;
mod doubles;
mod report;
mod stalls;
mod survey;
mod torn_tail;
mod verdict;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};

use detcd_raft::log_store::LogStore;
use detcd_raft::{MemberNode, Raft};
use detcd_replica::evidence::{Conflict, Dispute, Findings};
use detcd_replica::peer::Callers;
use detcd_replica::{Exclusion, Fence, Replica};
use detcd_runtime::stop::Stop;
use detcd_runtime::tasks::Tasks;
use detcd_runtime::{Disk, Runtime};
use detcd_wal as wal;
use openraft_rt::{Instant, Select2};
use tokio::sync::Notify;

use self::alarms::Sightings;
use self::checks::Checks;
use self::doubles::Reached;
use self::stalls::Stalls;
use self::survey::Survey;
use self::verdict::Verdict;
use crate::marker::{self, Stage};

/// The parts of a member that a comparison needs.
pub struct Parts<R: Runtime> {
    pub replica: Replica<R>,
    pub raft: Raft<R>,
    pub log: wal::Log<R>,
    pub log_store: LogStore<R>,
    pub disk: Arc<dyn Disk>,
    pub callers: Callers,
}

pub struct Comparison<R: Runtime> {
    member: Parts<R>,
    /// Tells this process from another one with the same member id.
    process: u64,
    has_torn_tail: bool,
    checks: Checks,
    sightings: Mutex<Sightings>,
    /// Notified after each survey.
    surveyed: Notify,
    /// Whether another survey is needed even if no entry is applied.
    is_unsettled: AtomicBool,
    /// Whether another member has asked with a different fingerprint. It may leave for a repair before the next survey.
    is_contradicted: AtomicBool,
    /// The last leader that has asked for a report.
    calling_leader: Mutex<Option<(u64, MemberNode)>>,
    reached: Reached,
    compared: Stop,
    ending: OnceLock<String>,
    has_ended: Stop,
}

impl<R: Runtime> Comparison<R> {
    /// Restores what earlier runs have found. Must be called before Raft runs.
    pub async fn open(member: Parts<R>) -> io::Result<Arc<Self>> {
        let disk = Arc::clone(&member.disk);
        let names = R::blocking(move || disk.list()).await?;
        member.replica.evidence().load(Arc::clone(&member.disk), &names).await;
        let has_torn_tail = names.iter().any(|name| name == wal::TORN_TAIL);
        member.replica.fencing().set_excluded(Exclusion::TornTail, has_torn_tail);
        let comparison = Self {
            member,
            process: R::random_u64().max(1),
            has_torn_tail,
            checks: Checks::default(),
            sightings: Mutex::default(),
            surveyed: Notify::new(),
            is_unsettled: AtomicBool::new(true),
            is_contradicted: AtomicBool::new(false),
            calling_leader: Mutex::default(),
            reached: Reached::default(),
            compared: Stop::default(),
            ending: OnceLock::new(),
            has_ended: Stop::default(),
        };
        let replica = &comparison.member.replica;
        let disputes = replica.evidence().findings().disputes;
        let has_other_history =
            |id| disputes.get(&id).is_some_and(|it| it.conflict == Conflict::History);
        let is_excluded = replica.cluster().members().iter().any(|it| has_other_history(it.id));
        replica.fencing().set_excluded(Exclusion::OtherHistory, is_excluded);
        comparison.fence_for_disputes();
        Ok(Arc::new(comparison))
    }

    pub fn spawn(self: &Arc<Self>, tasks: &Tasks<R>) {
        let this = Arc::clone(self);
        tasks.until_stop(async move { this.run().await });
        let this = Arc::clone(self);
        tasks.until_stop(async move { this.keep_checked().await });
        let this = Arc::clone(self);
        tasks.until_stop(async move { this.keep_alarms().await });
        let this = Arc::clone(self);
        tasks.until_stop(async move { this.notice_former_peer().await });
        let replica = self.member.replica.clone();
        tasks.until_stop(async move {
            replica.state().run_checks(|| replica.evidence().suspect()).await;
        });
        if self.has_torn_tail {
            let this = Arc::clone(self);
            tasks.until_stop(async move { this.settle_torn_tail().await });
        }
    }

    /// Fences the member until a check has shown who is right.
    pub fn dispute(&self, members: &[u64]) {
        let replica = &self.member.replica;
        for id in members {
            let generation = replica.peers().generation(*id);
            let dispute = Dispute { conflict: Conflict::State, generation };
            replica.evidence().change(|findings| findings.add(*id, dispute));
        }
        self.fence_for_disputes();
    }

    /// Waits until the member disputes another one's data, or agrees with a majority or with all members that can tell.
    pub async fn compared(&self) {
        self.compared.stopped().await;
    }

    /// Waits until the member must stop, and returns the reason.
    pub async fn ended(&self) -> String {
        self.has_ended.stopped().await;
        self.ending.get().cloned().expect("the reason is set before the signal")
    }

    fn end(&self, reason: String) {
        self.ending.get_or_init(|| reason);
        self.has_ended.stop();
    }

    async fn run(&self) {
        let replica = &self.member.replica;
        let timeout = replica.config().election_timeout();
        let (mut surveyed, mut is_suspected, mut stalls) = (None, false, Stalls::default());
        while !self.has_ended.is_stopped() {
            let begin = R::Instant::now();
            // Without a leader, a member would not notice that the others go on without it.
            let position = replica
                .leadership()
                .present_leader()
                .map(|_| (replica.status().raft_term, replica.state().applied_index()));
            let has_changed = position.is_none() || position != surveyed;
            if self.is_unsettled.swap(false, Relaxed) || is_suspected || has_changed {
                surveyed = position;
                let mut survey = self.survey().await;
                if stalls.need_logs(&survey) {
                    self.compare_logs(&mut survey).await;
                }
                self.judge(survey).await;
                self.surveyed.notify_one();
            }
            R::sleep_until(begin + replica.heartbeat()).await;
            let suspected =
                R::select2(replica.evidence().suspected(), R::sleep_until(begin + timeout));
            is_suspected = matches!(suspected.await, Select2::First(()));
        }
    }

    async fn judge(&self, mut survey: Survey) {
        let Parts { replica, disk, .. } = &self.member;
        if survey.is_replaced() {
            if crate::is_enabled(&replica.config()) {
                marker::request(replica, disk, Stage::Suspected).await;
            }
            return self.end(
                "a repair has replaced this data directory; was an old volume mounted?".into(),
            );
        }
        let mut verdict = self.decide(&survey);
        if verdict.is_outvoted {
            // A repair would drop the writes of another history, so the logs must show that there is none.
            self.compare_logs(&mut survey).await;
            verdict = self.decide(&survey);
        }
        let fence = verdict.is_fenced.then(|| {
            let mut disputes = replica.evidence().findings().disputes;
            for accuser in survey.accusers() {
                let dispute = Dispute { conflict: Conflict::State, generation: accuser.generation };
                disputes.entry(accuser.id).or_insert(dispute);
            }
            Fence::new(self.describe(&disputes, &survey.first_differences), verdict.is_outvoted)
        });
        replica.fencing().set_excluded(Exclusion::OtherHistory, verdict.is_excluded);
        replica.fencing().set_fence(fence);
        // The files of the disputes keep a repair from ever removing the member's data.
        if let Err(error) = replica.evidence().store::<R>().await {
            tracing::warn!(%error, "cannot store the result of a comparison");
            self.is_unsettled.store(true, Relaxed);
        } else if verdict.is_outvoted && marker::request_for_diverged(replica, disk).await {
            return self.end("its data differs from that of the majority".into());
        }
        self.sight(&survey, &verdict);
        if verdict.is_compared {
            self.compared.stop();
        }
        if verdict.is_fenced || !survey.is_unanimous() {
            self.is_unsettled.store(true, Relaxed);
        }
    }

    fn decide(&self, survey: &Survey) -> Verdict {
        let replica = &self.member.replica;
        let (history, has_leader) =
            (replica.state().cluster_history(), replica.leadership().present_leader().is_some());
        // A former peer is not in the member list, so no survey can settle a dispute with it. The operator must.
        let is_former_peer = |id: &u64, dispute: &mut Dispute| {
            dispute.conflict == Conflict::History
                && !survey.opinions.iter().any(|it| it.id == *id)
                && !history.removed.contains(id)
                && !history.lineage.is_deliberate()
        };
        replica.evidence().change(|findings: &mut Findings| {
            let is_current = survey.is_checked && survey.checks_wanted == findings.checks_wanted;
            let own =
                verdict::Own { is_voter: survey.is_voter, has_leader, is_checked: is_current };
            let mut former: BTreeMap<_, _> =
                findings.disputes.extract_if(.., is_former_peer).collect();
            let mut verdict = verdict::decide(own, &survey.opinions, findings);
            assert!(
                !(verdict.is_confirmed && verdict.is_outvoted),
                "only one state has a majority"
            );
            assert!(
                verdict.is_fenced || !verdict.is_excluded,
                "another history also fences a member"
            );
            let is_accused = !verdict.is_confirmed && survey.accusers().next().is_some();
            verdict.is_fenced |= !former.is_empty() || is_accused;
            findings.disputes.append(&mut former);
            if survey.is_contradicted && verdict.is_confirmed {
                verdict.has_conflict = true;
                self.is_contradicted.store(false, Relaxed);
            }
            findings.has_recent_conflict |= verdict.is_fenced || verdict.has_conflict;
            verdict
        })
    }

    fn fence_for_disputes(&self) {
        let disputes = self.member.replica.evidence().findings().disputes;
        if !disputes.is_empty() {
            let reason = self.describe(&disputes, &BTreeMap::new());
            self.member.replica.fencing().set_fence(Some(Fence::new(reason, false)));
        }
    }

    fn describe(&self, disputes: &BTreeMap<u64, Dispute>, entries: &BTreeMap<u64, u64>) -> String {
        let members = self.member.replica.cluster().members();
        let describe = |(id, dispute): (&u64, &Dispute)| {
            let known = members.iter().find(|it| it.id == *id && !it.name.is_empty());
            let name = known.map_or_else(|| format!("member {id:x}"), |it| it.name.clone());
            match (dispute.conflict, entries.get(id)) {
                (Conflict::History, _) if members.len() == 1 => format!(
                    "{name} has another history, which this member has left; start it with an empty \
                     data directory to rejoin, or once with --force-new-cluster to stay alone"
                ),
                (Conflict::History | Conflict::Lineage, _) => format!("{name} has another history"),
                (Conflict::Rows, _) => format!("{name} has other values at the same revisions"),
                (_, Some(index)) => format!("{name} has other data from entry {index} on"),
                (_, None) => format!("{name} has other data"),
            }
        };
        disputes.iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    /// A lone founder cannot tell its first start from a start after the loss of its disk. If its cluster had grown,
    /// the other members keep calling it.
    async fn notice_former_peer(&self) {
        let peer = self.member.callers.former_peer().await;
        let evidence = self.member.replica.evidence();
        let dispute = Dispute { conflict: Conflict::History, generation: 0 };
        evidence.change(|findings| findings.add(peer, dispute));
        self.fence_for_disputes();
        evidence.suspect();
    }
}
