//! Treats the healed cluster as a killed or running etcd cluster, and takes over its files.
//!
//! A snapshot serves as etcd's database. The logs continue after it, and differ from member to member.

mod calls;
mod etcd_log;
mod live;
mod missing_entry;
mod running_etcd;
mod tail;

use std::fmt::Display;
use std::sync::Arc;

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{PutRequest, StatusRequest};
use detcd_node::etcd_format::SnapshotContent;
use detcd_node::runtime::{Disk, Runtime};
use detcd_node::storage::STATE_FILE;
use detcd_node::takeover::{self, Folders, TakeoverError};
use sim::SimRuntime;
use sim::disk::{Mount, SimDisk};

use self::calls::{accepted, download_snapshot};
use self::etcd_log::Ending;
use crate::dice::Dice;
use crate::plan::{Action, Plan};
use crate::run::DETAILS;
use crate::run::cluster::members::Members;
use crate::run::model_log::ModelLog;
use crate::run::operator::mistakes::{Checked, Trouble, files_of, require, write_all};
use sim::ClientHost;

const LEASE_TTL_MIN: i64 = 2;
/// A takeover of a small database makes about this many disk calls.
const DISK_CALLS: u64 = 120;
const NEVER: u64 = 1 << 60;

pub(crate) struct Takeover {
    members: Members,
    log: ModelLog,
    client: ClientHost,
    dice: Dice,
    /// Whether the cluster is fast enough for the time limits here, and has room for the added keys.
    is_possible: bool,
    compacts_itself: bool,
}

impl Takeover {
    pub(crate) fn new(
        plan: &Plan,
        members: &Members,
        log: &ModelLog,
        client: &ClientHost,
        dice: Dice,
    ) -> Self {
        let reloads = plan.steps.iter().any(|step| matches!(step.action, Action::Reload(..)));
        Self {
            members: members.clone(),
            log: log.clone(),
            client: client.clone(),
            dice,
            is_possible: plan.cluster.speeds.is_default() && !plan.sets_quota(),
            compacts_itself: reloads || !plan.cluster.auto_compaction.is_zero(),
        }
    }

    /// Any quorum serves a state with all acknowledged entries, even if takeovers lose power halfway.
    pub(crate) async fn run(mut self) -> Checked {
        let source = self.source().ok_or(Trouble::Unsuitable)?;
        self.await_service(source).await?;
        let cluster = self.members.cluster.clone();
        self.furnish(source).await?;
        let status = accepted(
            "the status",
            self.connect(source).await?.maintenance().status(StatusRequest {}),
        )
        .await?;
        let cluster_id = status.header.unwrap_or_default().cluster_id;
        let database = download_snapshot(&self.connect(source).await?).await?;
        let stored = SnapshotContent::open(&&database[..]).and_then(|content| content.membership());
        let stored = stored.map_err(|error| Trouble::Violation(format!("a snapshot: {error}")))?;
        // An automatic compaction would change the hashes without an entry in the tail.
        let is_live = !self.compacts_itself && self.dice.percent(50);
        let tail = self.draw_tail(source, is_live).await?;
        let gap = tail.missing.as_ref().and(tail.keys[0].header).map(|it| it.revision);
        let committed = tail.surely_committed();
        let (order, quorum) = (self.shuffled(), self.members.count() / 2 + 1);
        let ids = order.iter().map(|member| self.members.id(*member).ok_or(Trouble::Unsuitable));
        let (voters, acknowledged) = (
            ids.collect::<Checked<Vec<_>>>()?,
            committed + self.dice.index(tail.states.len() - committed),
        );
        let ending = Ending {
            cluster_id,
            applied: stored.applied,
            term: stored.term.unwrap_or_default(),
            leader: voters[0],
            voters,
            tail: tail.entries.clone(),
            acknowledged: acknowledged as u64,
        };
        cluster.observed().tolerate_violations();
        order.iter().for_each(|member| cluster.lose_disk(*member));
        let mut allowed = if is_live {
            Box::pin(self.move_live(&order, (ending, tail), database)).await?
        } else {
            for (place, (member, id)) in order.into_iter().zip(&ending.voters).enumerate() {
                let mut files = ending.files(*id, place < quorum, &mut self.dice);
                files.push(("db".to_owned(), database.clone()));
                self.convert(member, files, &ending.voters).await?;
            }
            tail.states[acknowledged..].to_vec()
        };
        for (place, member) in self.shuffled().into_iter().enumerate() {
            cluster.restart(member);
            if place + 1 >= quorum {
                self.await_service(member).await?;
                let state = self.state(member).await?;
                require(allowed.contains(&state), || {
                    format!(
                        "member {member} has a state that etcd did not have at its end{DETAILS}{state} instead of {}",
                        allowed[0]
                    )
                })?;
                allowed = vec![state];
                if let Some(revision) = gap {
                    self.require_no_loser(member, revision).await?;
                }
            }
        }
        self.require_writes(source).await
    }

    /// The leader of a cluster whose members are all intact voters, and that has no lease.
    fn source(&self) -> Option<usize> {
        let (members, leader) = (&self.members, self.members.leader()?);
        let is_whole = members.all().eq(members.serving())
            && members.all().all(|member| members.is_up(member))
            && members.roster.learners().is_empty();
        (self.is_possible && is_whole && members.cluster.look(leader, 0)?.leases == 0)
            .then_some(leader)
    }

    async fn require_writes(&self, member: usize) -> Checked {
        self.await_service(member).await?;
        let client = self.connect(member).await?;
        let clear = tail::alarm(AlarmAction::Deactivate);
        accepted("clearing the alarm", client.maintenance().alarm(clear)).await?;
        let mut kv = client.kv();
        accepted("a put", kv.put(PutRequest::new("taken over", ""))).await?;
        // A mistake may follow, and its checks expect that all members have this key.
        for member in self.members.all() {
            self.await_service(member).await?;
        }
        Ok(())
    }

    fn shuffled(&mut self) -> Vec<usize> {
        self.dice.shuffled(self.members.all().collect())
    }

    fn new_disk(&self, name: &str, member: usize) -> SimDisk {
        let world = &self.members.world;
        SimDisk::new(&format!("{name}-{member}"), world.streams(), world.trace().clone())
    }

    /// Converts etcd's `files` onto the member's disk. The first attempts lose power.
    async fn convert(
        &mut self,
        member: usize,
        files: Vec<(String, Vec<u8>)>,
        voters: &[u64],
    ) -> Checked {
        let (etcd, scratch) =
            (Arc::new(self.new_disk("etcd", member).mount()), self.new_disk("takeover", member));
        write_all(&*etcd, &files.into_iter().collect());
        let folders = Folders { snap: etcd.clone(), wal: etcd };
        require_voters(member, &folders, voters)?;
        let mut losses = self.dice.below(3);
        loop {
            let call = if losses > 0 { self.dice.between(1..=DISK_CALLS) } else { NEVER };
            scratch.power_loss_at(call);
            match take_over(Arc::new(scratch.mount()), folders.clone()).await {
                Ok(()) => break,
                Err(_) if losses > 0 => losses -= 1,
                Err(error) => return Err(failed(member, &error)),
            }
        }
        scratch.power_loss_at(NEVER);
        self.adopt_files(member, &scratch, folders).await
    }

    /// Copies the durable result of a takeover onto the member's disk.
    async fn adopt_files(&self, member: usize, scratch: &SimDisk, folders: Folders) -> Checked {
        scratch.power_loss();
        let has_changes = takeover::has_changes::<SimRuntime>(Arc::new(scratch.mount()), folders);
        require(!has_changes.await.map_err(|error| failed(member, &error))?, || {
            format!("the takeover of member {member} cannot be undone before its first start")
        })?;
        write_all(&self.members.host(member).disk().mount(), &files_of(scratch));
        Ok(())
    }
}

fn failed(member: usize, error: &impl Display) -> Trouble {
    Trouble::Violation(format!("the takeover of member {member} fails: {error}"))
}

fn require_voters(member: usize, etcd: &Folders, voters: &[u64]) -> Checked {
    let checked = takeover::check::<SimRuntime>(etcd, LEASE_TTL_MIN, true);
    let found = checked.map_err(|error| failed(member, &error))?.members.voters;
    require(found == voters.iter().copied().collect(), || {
        format!("member {member} finds the voters {found:x?} in etcd's files, not {voters:x?}")
    })
}

/// The steps of the daemon's start on etcd's directory.
async fn take_over(disk: Arc<Mount>, folders: Folders) -> Result<(), TakeoverError> {
    if !takeover::is_staged(&*disk)? {
        if disk.list()?.iter().any(|name| name == STATE_FILE) {
            return Ok(());
        }
        takeover::stage::<SimRuntime>(disk.clone(), folders, LEASE_TTL_MIN).await?;
    }
    let finish = move || takeover::publish(&*disk).and_then(|()| takeover::conclude(&*disk));
    Ok(SimRuntime::blocking(finish).await?)
}
