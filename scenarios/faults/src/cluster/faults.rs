//! The effects of faults on members and links.

use std::collections::BTreeSet;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use client_faults::{Ongoing, Outcome};
use detcd_api::etcdserverpb::{MoveLeaderRequest, RangeRequest, SnapshotRequest};
use futures_util::future::{join_all, try_join_all};
use scenario_language::{LinkEnd, Who};
use sim_random::dice::Dice;
use tokio::time::{sleep, timeout};

use super::Cluster;
use super::links::{CLIENTS, Link};
use super::process::Process;
use super::restore::Backup;
use super::selection::both_ways;
use crate::script::ClusterFault;
use crate::{POLL, Result, lock};

/// The time for a request to a member. Another fault may block that member.
const PATIENCE: Duration = Duration::from_secs(5);
const REVISION_BUMP: i64 = 1_000_000_000;
const NO_MEMBER: &str = "no running member fits the selection";

impl Cluster {
    pub(crate) async fn begin(
        self: Arc<Self>,
        fault: ClusterFault,
        mut dice: Dice,
    ) -> Outcome<Ongoing> {
        let dice = &mut dice;
        let done = |result: Result| result.map(|()| Ongoing::done()).map_err(|it| it.to_string());
        match fault {
            ClusterFault::Kill(who, lasting) => self.kill(self.select(&who, dice), lasting).await,
            ClusterFault::Restart(who) => match self.restart(&self.select(&who, dice)).await? {
                true => Ok(Ongoing::done()),
                false => Err("no selected member is down".to_owned()),
            },
            ClusterFault::Pause(who, lasting) => {
                let _turn = self.lifecycle.lock().await;
                let processes = self.running(&who, dice)?;
                for process in &processes {
                    process.pause().await;
                }
                Ok(Ongoing::new(sleep(lasting), async move {
                    processes.iter().for_each(|process| process.resume());
                    Ok(())
                }))
            }
            ClusterFault::MoveLeader(who) => {
                done(self.move_leader(&self.running(&who, dice)?[0]).await)
            }
            ClusterFault::Partition(split, lasting) => {
                self.cut(self.links_across(&split, dice), lasting)
            }
            ClusterFault::Cut(one, other, lasting) => {
                self.cut(both_ways(self.links_from(&one, &other, dice)), lasting)
            }
            ClusterFault::OneWay(from, to, lasting) => {
                self.cut(self.links_from(&from, &to, dice), lasting)
            }
            ClusterFault::Reset(one, other) => {
                done(self.reset(&both_ways(self.links_from(&one, &other, dice))))
            }
            ClusterFault::Heal => {
                mem::take(&mut *lock(&self.healed)).stop();
                Ok(Ongoing::done())
            }
            ClusterFault::StaleReads(lasting) => {
                let reader = self.injector.monitor(|it| it.journal.serializable_reader);
                let [stale, all] =
                    [reader.map_or(Who::Follower, Who::Member), Who::All].map(LinkEnd::Members);
                self.cut(both_ways(self.links_from(&stale, &all, dice)), Some(lasting))
            }
            ClusterFault::ExpireTokens => done(self.expire_tokens()),
            ClusterFault::SaveSnapshot => {
                let saved = timeout(PATIENCE, self.save_snapshot()).await;
                done(saved.unwrap_or_else(|elapsed| Err(elapsed.into())))
            }
            ClusterFault::RestoreSnapshot { is_bumped } => done(self.restore(is_bumped).await),
        }
    }

    fn running(&self, who: &Who, dice: &mut Dice) -> Outcome<Vec<Arc<Process>>> {
        let selected = self.select(who, dice).into_iter();
        let running: Vec<_> = selected.filter_map(|it| self.member(it).process()).collect();
        if running.is_empty() { Err(NO_MEMBER.to_owned()) } else { Ok(running) }
    }

    async fn kill(
        self: &Arc<Self>,
        mut numbers: Vec<usize>,
        lasting: Option<Duration>,
    ) -> Outcome<Ongoing> {
        let _turn = self.lifecycle.lock().await;
        numbers.retain(|number| self.member(*number).process().is_some());
        if numbers.is_empty() {
            return Err(NO_MEMBER.to_owned());
        }
        join_all(numbers.iter().map(|it| async { self.member(*it).kill().await })).await;
        let (cluster, down) = (self.clone(), numbers.clone());
        let restarted = async move {
            while down.iter().any(|number| cluster.member(*number).process().is_none()) {
                sleep(POLL).await;
            }
        };
        let cluster = self.clone();
        Ok(Ongoing::new(until(restarted, lasting), async move {
            cluster.restart(&numbers).await.map(drop)
        }))
    }

    /// Returns whether one of the members was down.
    async fn restart(&self, numbers: &[usize]) -> Outcome<bool> {
        let _turn = self.lifecycle.lock().await;
        let started =
            try_join_all(numbers.iter().map(|it| async { self.member(*it).start().await })).await;
        Ok(started.map_err(|error| error.to_string())?.contains(&true))
    }

    async fn move_leader(self: &Arc<Self>, target: &Process) -> Result {
        let request = MoveLeaderRequest { target_id: target.node.replica().member_id() };
        if target.node.replica().leadership().leader() == Some(request.target_id) {
            return Err("the member already leads".into());
        }
        let moved =
            timeout(PATIENCE, self.admin().client().maintenance().move_leader(request)).await?;
        moved.map(drop).map_err(|status| status.message().into())
    }

    fn cut(&self, cut: BTreeSet<Link>, lasting: Option<Duration>) -> Outcome<Ongoing> {
        if cut.is_empty() {
            return Err("the step selects no link".to_owned());
        }
        let (id, links, healed) =
            (self.network.links.cut(cut), self.network.links.clone(), lock(&self.healed).clone());
        Ok(Ongoing::new(until(async move { healed.stopped().await }, lasting), async move {
            links.heal(id);
            Ok(())
        }))
    }

    fn reset(&self, links: &BTreeSet<Link>) -> Result {
        for (_, member) in links.iter().filter(|(from, _)| *from == CLIENTS) {
            self.injector.disconnect(*member);
        }
        self.network.links.reset(links).then_some(()).ok_or_else(|| "no connection is open".into())
    }

    fn expire_tokens(&self) -> Result {
        let processes = self.processes();
        if !processes.iter().any(|it| it.node.replica().auth().with_auth(|auth| auth.is_enabled()))
        {
            return Err("authentication is off; use --auth".into());
        }
        processes.iter().for_each(|process| process.node.replica().auth().tokens().replaced());
        Ok(())
    }

    async fn save_snapshot(self: &Arc<Self>) -> Result {
        let mut pieces = self.admin().client().maintenance().snapshot(SnapshotRequest {}).await?;
        let mut file = Vec::new();
        while let Some(piece) = pieces.get_mut().message().await? {
            file.extend_from_slice(&piece.blob);
        }
        *lock(&self.snapshot) = Some(file.into());
        Ok(())
    }

    async fn restore(self: &Arc<Self>, is_bumped: bool) -> Result {
        let file = lock(&self.snapshot).clone().ok_or("no `save-snapshot` has succeeded")?;
        let _turn = self.lifecycle.lock().await;
        if !self.members().iter().all(|member| member.is_founder() && member.is_in_cluster()) {
            return Err("a cluster cannot be restored after a change of its members".into());
        }
        self.stop().await;
        let bump =
            if is_bumped { self.injector.monitor(|it| it.revision()) + REVISION_BUMP } else { 0 };
        // The checks need the restored keys before the first client arrives.
        let cut = self.network.links.cut(self.numbers().map(|member| (CLIENTS, member)).collect());
        let restored = async {
            self.boot(Some(Backup { file: &file, bump })).await?;
            let all = RangeRequest { serializable: true, ..RangeRequest::all() };
            let all = self.admin().client().kv().range(all).await?.into_inner();
            let revision = all.header.unwrap_or_default().revision;
            self.injector.monitor(|it| it.replace_keys(revision, all.kvs));
            Ok(())
        };
        let restored: Result = restored.await;
        self.network.links.heal(cut);
        restored.inspect_err(|error| self.member(1).reporter.failed(&format!("restore: {error}")))
    }
}

/// Waits for `event`, but not longer than `limit`.
async fn until(event: impl Future<Output = ()>, limit: Option<Duration>) {
    match limit {
        Some(limit) => _ = timeout(limit, event).await,
        None => event.await,
    }
}
