//! Makes an operator's mistake on the healed cluster, and checks the guarantees that still hold afterwards.
//!
//! The mistakes break Raft's assumptions on purpose. So the history ends before them, and the checks here compare the
//! members' keys.

mod edited_database;
mod files;

use std::sync::Arc;
use std::time::Duration;

use detcd_api::etcdserverpb::{LeaseGrantRequest, LeaseLeasesRequest, PutRequest, StatusRequest};
use detcd_machine::LiveKey;
use detcd_node::config::ClusterState;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::{ClientHost, Cluster};

pub(in crate::run) use self::edited_database::edit_value;
pub(in crate::run) use self::files::{Files, files_of, write_all};
use crate::dice::Dice;
use crate::plan::Mistake;
use crate::run::cluster::members::Members;
use crate::workload::{MaintenanceSession, Session, restore_onto};

const ATTEMPT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);
/// No client of the workload uses this id.
const LEASE: i64 = i64::MAX;

/// Why a part of the epilogue did not end well.
pub(crate) enum Trouble {
    /// The cluster is in no state for it. Nothing was checked.
    Unsuitable,
    Violation(String),
}

pub(crate) type Checked<T = ()> = Result<T, Trouble>;

pub(crate) struct CarelessOperator {
    pub(crate) members: Members,
    pub(crate) client: ClientHost,
    pub(crate) session: Session,
    pub(crate) dice: Dice,
    /// The time limit of each recovery.
    pub(crate) limit: Duration,
}

pub(crate) fn require(holds: bool, problem: impl FnOnce() -> String) -> Checked {
    if holds { Ok(()) } else { Err(Trouble::Violation(problem())) }
}

impl CarelessOperator {
    pub(crate) async fn make(mut self, mistake: Mistake) -> Checked {
        // The checks compare a member's keys before the mistake with the keys of all members after it.
        let applied = |member| self.members.status(member).applied;
        let are_equal = || self.voters().windows(2).all(|it| applied(it[0]) == applied(it[1]));
        self.wait_until(self.limit, are_equal).await;
        self.cluster().observed().tolerate_violations();
        match mistake {
            Mistake::ForceNewCluster => self.force_new_cluster().await,
            Mistake::RollingRestore => self.rolling_restore().await,
            Mistake::RollBackDisk => self.roll_back_disk().await,
            Mistake::FoundAgain => self.found_again().await,
            Mistake::MixUpFiles => self.mix_up_files().await,
            Mistake::WrongFlags => self.wrong_flags().await,
            Mistake::EditDatabase => self.edit_database().await,
        }
    }

    /// The forced member keeps its keys and serves alone. No later write crosses between the two clusters.
    async fn force_new_cluster(&mut self) -> Checked {
        let founders = self.cluster().founders();
        let forced = self.pick(|member| member <= founders)?;
        let before = self.keys(forced)?;
        let others: Vec<usize> = self.voters().into_iter().filter(|it| *it != forced).collect();
        self.cluster().kill(forced);
        // Elections raise the old cluster's term above that of the forced member.
        for _ in 0..self.dice.below(5) {
            others.iter().for_each(|member| self.cluster().kill(*member));
            others.iter().for_each(|member| self.cluster().restart(*member));
            // The other members may be too few for an election.
            self.wait_until(2 * ATTEMPT, || self.members.leader().is_some()).await;
        }
        self.write_some(&others, "old cluster").await;
        if self.dice.percent(50) {
            self.cluster().isolate(forced);
        }
        self.cluster().restart_founder_with(forced, |config| config.force_new_cluster = true);
        self.interrupt_start(forced).await;
        self.write(forced, "new cluster").await?;
        self.cluster().heal_all();
        self.write_some(&others, "old cluster").await;
        self.pause().await;
        self.write(forced, "new cluster").await?;
        self.has_only(forced, &before, "new cluster")?;
        let reached = others.iter().find(|member| self.has(**member, "new cluster"));
        reached.map_or(Ok(()), |member| {
            Err(Trouble::Violation(format!("a write of the forced member reached member {member}")))
        })
    }

    /// The restored members end with the snapshot's keys, and without the later writes of the old cluster. After
    /// `--bump-revision`, the old cluster's revisions count as compacted. One member may get another snapshot of the
    /// same revision, and must not go on serving it.
    async fn rolling_restore(&mut self) -> Checked {
        let source = self.pick(|_| true)?;
        let mut waiting: Vec<usize> = (1..=self.cluster().founders()).collect();
        if !self.members.all().eq(waiting.iter().copied()) {
            return Err(Trouble::Unsuitable);
        }
        let before = self.keys(source)?;
        let (old_revision, bump) = (self.revisions(source).1, *self.dice.pick(&[0, 1_000]));
        let saved = self.save(source).await?;
        let mut snapshots = vec![saved.clone(); waiting.len()];
        let is_mixed = waiting.len() > 2 && self.dice.percent(40) && self.grant_lease(source).await;
        let odd = is_mixed.then(|| *self.dice.pick(&waiting));
        if let Some(odd) = odd {
            snapshots[odd - 1] = self.save(source).await?;
        }
        self.write_some(&[source], "old cluster").await;
        while !waiting.is_empty() {
            let member = waiting.swap_remove(self.dice.index(waiting.len()));
            self.cluster().lose_disk(member);
            let disk = Arc::new(self.members.host(member).disk().mount());
            let founders =
                self.cluster().founder_config(member).cluster().expect("founders have valid flags");
            let name = "the snapshot of the rolling restore";
            restore_onto(disk, &founders, name, &snapshots[member - 1], bump).await;
            self.cluster().restart(member);
            self.interrupt_start(member).await;
            self.pause().await;
        }
        if let Some(odd) = odd {
            return self.only_odd_member_yields(odd).await;
        }
        for member in self.members.all() {
            self.write(member, "new cluster").await?;
            self.has_only(member, &before, "new cluster")?;
            let (least, (compacted, revision)) = (old_revision + bump, self.revisions(member));
            require(revision > least && (bump == 0 || compacted >= least), || {
                format!(
                    "member {member} has the revisions {compacted} to {revision}, \
                     after a restore of {old_revision} with a bump of {bump}"
                )
            })?;
        }
        Ok(())
    }

    async fn save(&self, member: usize) -> Checked<Vec<u8>> {
        let session = Session::new(self.session.machine().clone(), self.session.recorder());
        MaintenanceSession { session, member }.save_snapshot().await;
        let saved = self.session.recorder().take_snapshots().pop().map(|saved| saved.file);
        saved.ok_or_else(|| Trouble::Violation(format!("member {member} sent no snapshot")))
    }

    /// Changes the state, but not the revision.
    async fn grant_lease(&self, member: usize) -> bool {
        let Ok(client) = self.client.api(member, ATTEMPT).await else { return false };
        let (limit, mut leases) = (ATTEMPT + self.client.slack(), client.lease());
        let granting = leases.lease_grant(LeaseGrantRequest { id: LEASE, ttl: 3_600 });
        matches!(SimRuntime::timeout(limit, granting).await, Ok(Ok(_)))
    }

    /// `odd` alone has the lease [`LEASE`]. It must lose it or be fenced, and no other member may be blamed.
    async fn only_odd_member_yields(&self, odd: usize) -> Checked {
        let is_right = async |member: usize| {
            let client = self.client.api(member, ATTEMPT).await.ok()?;
            let errors =
                client.maintenance().status(StatusRequest {}).await.ok()?.into_inner().errors;
            let alarm = format!("memberID:{} ", self.members.id(member)?);
            if errors.iter().any(|it| it.contains("is fenced") || it.contains(&alarm)) {
                return Some(member == odd || self.is_undecidable(odd));
            }
            let listed = client.lease().lease_leases(LeaseLeasesRequest {}).await.ok()?;
            Some(listed.get_ref().leases.iter().all(|lease| lease.id != LEASE))
        };
        let (deadline, patience) =
            (self.members.world.true_time() + self.limit, ATTEMPT + self.client.slack());
        for member in [odd].into_iter().chain(self.members.all()) {
            while !matches!(SimRuntime::timeout(patience, is_right(member)).await, Ok(Some(true))) {
                if self.needs_snapshot(member) && self.is_undecidable(odd) {
                    break;
                }
                require(self.members.world.true_time() < deadline, || match member == odd {
                    true => {
                        format!("member {odd} keeps another snapshot's data, and is not fenced")
                    }
                    false => format!("member {member} has the right data, but does not serve it"),
                })?;
                // A repair begins with a restart.
                if !self.members.is_up(odd) {
                    self.cluster().restart(odd);
                }
                SimRuntime::sleep(POLL).await;
            }
        }
        Ok(())
    }

    /// Whether no majority can outvote `odd`. The leader is then fenced and sends no snapshots, so this lasts.
    fn is_undecidable(&self, odd: usize) -> bool {
        let witnesses = self.members.all().filter(|it| *it != odd && !self.needs_snapshot(*it));
        2 * witnesses.count() <= self.members.all().count()
    }

    fn needs_snapshot(&self, member: usize) -> bool {
        let leader = self.members.leader().and_then(|leader| self.cluster().look(leader, 0));
        let purged = leader.and_then(|view| view.raft.purged);
        self.members.is_up(member) && Some(self.members.status(member).applied) < purged
    }

    /// A member with data ignores the flags that only a first start needs.
    async fn wrong_flags(&mut self) -> Checked {
        let founders = self.cluster().founders();
        let member = self.pick(|member| member <= founders)?;
        let (before, voters) = (self.keys(member)?, self.voters());
        let (is_alone, joins) = (self.dice.percent(50), self.dice.percent(50));
        self.cluster().kill(member);
        self.cluster().restart_founder_with(member, |config| {
            config.initial_cluster_token = "another-cluster".to_owned();
            if is_alone {
                let own = format!("{}=", config.name);
                let entries = config.initial_cluster.split(',').filter(|it| it.starts_with(&own));
                config.initial_cluster = entries.collect::<Vec<_>>().join(",");
            }
            if joins {
                config.initial_cluster_state = ClusterState::Existing;
            }
        });
        self.interrupt_start(member).await;
        self.write(member, "same cluster").await?;
        self.converges(&voters, &before, "same cluster").await
    }

    /// The founder acknowledges nothing while its former peers can reach it.
    async fn found_again(&mut self) -> Checked {
        self.pick(|member| member == 1)?;
        if self.cluster().founders() > 1 || self.voters().len() < 2 {
            return Err(Trouble::Unsuitable);
        }
        let listening = 2 * self.cluster().founder_config(1).election_timeout();
        self.cluster().lose_disk(1);
        for _ in 0..2 {
            self.pause().await;
            self.cluster().restart(1);
            let end = self.members.world.true_time() + listening + 2 * ATTEMPT;
            while self.members.world.true_time() < end {
                let is_acknowledged = self.put(1, "new cluster").await;
                require(!is_acknowledged, || {
                    "the founder acknowledged a write in a second cluster".to_owned()
                })?;
                SimRuntime::sleep(POLL).await;
            }
        }
        Ok(())
    }

    fn cluster(&self) -> &Cluster {
        &self.members.cluster
    }

    /// The running voters with intact disks.
    fn voters(&self) -> Vec<usize> {
        let mut voters = self.members.serving();
        voters.retain(|member| {
            self.members.is_up(*member) && !self.members.roster.is_learner(*member)
        });
        voters
    }

    fn pick(&mut self, suits: impl Fn(usize) -> bool) -> Checked<usize> {
        let choices: Vec<usize> =
            self.voters().into_iter().filter(|member| suits(*member)).collect();
        choices.get(self.dice.index(choices.len())).copied().ok_or(Trouble::Unsuitable)
    }

    async fn wait_until(&self, limit: Duration, is_so: impl Fn() -> bool) {
        let deadline = self.members.world.true_time() + limit;
        while !is_so() && self.members.world.true_time() < deadline {
            SimRuntime::sleep(POLL).await;
        }
    }

    /// May cut the power of a member that has just been started, and start it again.
    async fn interrupt_start(&mut self, member: usize) {
        while self.dice.percent(40) {
            let millis = *self.dice.pick(&[5, 40, 400]);
            SimRuntime::sleep(self.dice.millis(0..=millis)).await;
            if self.members.is_up(member) {
                self.cluster().power_loss(member);
                self.cluster().restart(member);
            }
        }
    }

    async fn pause(&mut self) {
        SimRuntime::sleep(self.dice.millis(0..=2_000)).await;
    }

    async fn put(&self, member: usize, key: &'static str) -> bool {
        let Ok(client) = self.client.api(member, ATTEMPT).await else { return false };
        let (limit, mut kv) = (ATTEMPT + self.client.slack(), client.kv());
        matches!(SimRuntime::timeout(limit, kv.put(PutRequest::new(key, ""))).await, Ok(Ok(_)))
    }

    /// Writes through a member that must serve.
    async fn write(&self, member: usize, key: &'static str) -> Checked {
        let deadline = self.members.world.true_time() + self.limit;
        while !self.put(member, key).await {
            require(self.members.world.true_time() < deadline, || {
                format!("member {member} acknowledges no write")
            })?;
            SimRuntime::sleep(POLL).await;
        }
        Ok(())
    }

    /// Tries a few writes, or enough for a purge of the log. The members need not be a quorum.
    async fn write_some(&mut self, members: &[usize], key: &'static str) {
        let Some(member) = members.get(self.dice.index(members.len())) else { return };
        let (mut writes, mut failures) = (*self.dice.pick(&[2, 2, 80]), 0);
        while writes > 0 && failures < 3 {
            if self.put(*member, key).await { writes -= 1 } else { failures += 1 }
        }
    }

    fn keys(&self, member: usize) -> Checked<Vec<LiveKey>> {
        let view = self.cluster().look(member, usize::MAX);
        view.map(|view| view.keys)
            .ok_or_else(|| Trouble::Violation(format!("member {member} does not run")))
    }

    /// The compacted and the current revision.
    fn revisions(&self, member: usize) -> (i64, i64) {
        self.cluster().look(member, 0).map_or((0, 0), |it| (it.compact_revision, it.revision))
    }

    fn has(&self, member: usize, key: &str) -> bool {
        self.keys(member).is_ok_and(|keys| keys.iter().any(|live| live.key == key))
    }

    /// Waits until the members have the key `added`, and checks that their other keys are those of `before`.
    async fn converges(&self, members: &[usize], before: &[LiveKey], added: &str) -> Checked {
        self.wait_until(self.limit, || members.iter().all(|member| self.has(*member, added))).await;
        members.iter().try_for_each(|member| self.has_only(*member, before, added))
    }

    /// Checks that the member has the keys `before` and the key `added`, and no others.
    fn has_only(&self, member: usize, before: &[LiveKey], added: &str) -> Checked {
        let (new, old): (Vec<_>, Vec<_>) =
            self.keys(member)?.into_iter().partition(|live| live.key == added);
        require(!new.is_empty(), || {
            format!("member {member} lacks the acknowledged key `{added}`")
        })?;
        let difference =
            old.iter().chain(before).find(|key| !old.contains(key) || !before.contains(key));
        difference.map_or(Ok(()), |key| {
            Err(Trouble::Violation(format!("member {member} gained or lost {key:?}")))
        })
    }
}
