//! Changes keys, leases and users while `detcd backup save --changes` meets faults. Then restores revisions and times.

mod past;
mod undo;

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_backup_policy::changes::{Moment, Route, Time};
use detcd_node::grpc::Channel;
use futures_util::FutureExt;
use futures_util::future::{AbortHandle, abortable};
use sim::SimRuntime;

use self::past::{Past, State};
use super::{Experiment, Lab, compact, in_background, put, settings, wait};
use crate::run::checks::change_site::SimulatedSite;
use crate::run::operator::drills::requests::{download_snapshot, succeed};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::workload::HASH_BYTES;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "moments",
    settings: |dice| settings(*dice.pick(&[1, 1, 3]), |it| it.max_txn_ops = *dice.pick(&[2, 128])),
    perform: |lab| perform(lab).boxed(),
};

const LAG_MAX: Duration = Duration::from_secs(5);
/// After a gap or a failure of the bucket, the job may have to wait for its next snapshot.
const RECOVERY: Duration = Duration::from_secs(45);

struct Trial {
    lab: Lab,
    client: Client<Channel>,
    site: SimulatedSite,
    job: Option<AbortHandle>,
    past: Past,
    /// The revisions that were compacted while the job was down.
    lost: Vec<i64>,
}

fn now() -> Time {
    Time::now::<SimRuntime>()
}

async fn perform(mut lab: Lab) -> Checked {
    let (client, period) = (lab.ready().await?, Duration::from_secs(*lab.dice.pick(&[3, 7, 30])));
    let site = SimulatedSite::new(&lab.members, lab.client.clone(), period);
    let mut trial = Trial { lab, client, site, job: None, past: Past::default(), lost: Vec::new() };
    let result = trial.run().await;
    trial.kill_job();
    result
}

impl Trial {
    async fn run(&mut self) -> Checked {
        self.remember(Time(0)).await?;
        self.start_job();
        self.await_present(LAG_MAX).await?;
        for _ in 0..5 {
            self.episode().await?;
            self.check()?;
        }
        self.undo().await?;
        self.disaster().await
    }

    /// The job stores what it has received, although no member is left to answer its next probe.
    async fn disaster(&mut self) -> Checked {
        put(&self.client, "last but one", 0).await?;
        self.remember(now()).await?;
        self.await_present(LAG_MAX).await?;
        let revision = put(&self.client, "last", 0).await?;
        wait(200).await;
        self.lab.members.all().for_each(|member| self.lab.members.cluster.kill(member));
        let is_stored = || self.site.catalog().route(Moment::Revision(revision)).is_ok();
        require(within(LAG_MAX, is_stored).await, || {
            format!("revision {revision} is lost with the cluster")
        })
    }

    fn start_job(&mut self) {
        let (job, handle) = abortable(self.site.job());
        in_background(job);
        self.job = Some(handle);
    }

    fn kill_job(&mut self) {
        self.job.take().iter().for_each(AbortHandle::abort);
    }

    async fn episode(&mut self) -> Checked {
        let mut limit = LAG_MAX;
        match self.lab.dice.below(6) {
            0 | 1 => {
                self.kill_job();
                let known = self.past.present().revision;
                self.changes().await?;
                wait(*self.lab.dice.pick(&[0, 10_000])).await;
                let revision = self.past.present().revision;
                if revision > known && self.lab.dice.percent(40) {
                    compact(&self.client, revision).await?;
                    self.lost.extend(known + 1..revision);
                    limit = RECOVERY;
                }
                self.start_job();
            }
            2 => {
                *self.site.faults.lock() = Some(self.lab.dice.clone());
                for _ in 0..3 {
                    self.changes().await?;
                    self.kill_job();
                    self.start_job();
                }
                (*self.site.faults.lock(), limit) = (None, RECOVERY);
            }
            3 if self.lab.members.count() == 3 => {
                // The job prefers this member.
                self.lab.members.cluster.isolate(3);
                self.changes().await?;
            }
            _ => self.changes().await?,
        }
        self.await_present(limit).await?;
        self.lab.members.cluster.heal_all();
        self.lab.await_service(self.lab.members.count()).await
    }

    async fn changes(&mut self) -> Checked {
        for _ in 0..self.lab.dice.between(1..=10) {
            wait(*self.lab.dice.pick(&[2, 2, 100, 1_200])).await;
            let began = now();
            self.change().await?;
            self.remember(began).await?;
        }
        Ok(())
    }

    async fn change(&mut self) -> Checked {
        let (dice, client, present) = (&mut self.lab.dice, &self.client, self.past.present());
        let (number, key) = (self.past.0.len() as i64, dice.below(5));
        let lease = *dice.pick(&Vec::from_iter(present.leases.keys().copied().chain([0])));
        let (name, text) = (format!("user{}", key % 2), number.to_string());
        let put = |folder| PutRequest {
            lease,
            ..PutRequest::new(format!("{folder}/{key}"), text.clone())
        };
        let (mut kv, mut leases, mut auth) = (client.kv(), client.lease(), client.auth());
        let is_user = present.users.iter().any(|(user, _)| *user == name);
        match dice.below(14) {
            0 | 1 => {
                let grant = LeaseGrantRequest { id: number, ttl: 1_000 + number };
                succeed("a grant", leases.lease_grant(grant)).await.map(drop)
            }
            2 | 3 if lease != 0 => {
                succeed("a revocation", leases.lease_revoke(LeaseRevokeRequest { id: lease }))
                    .await
                    .map(drop)
            }
            4 | 5 if !is_user => {
                succeed("a new user", auth.user_add(AuthUserAddRequest::new(&name, &text)))
                    .await
                    .map(drop)
            }
            4 => succeed("a removal", auth.user_delete(AuthUserDeleteRequest { name }))
                .await
                .map(drop),
            5 => {
                let change =
                    AuthUserChangePasswordRequest { name, password: text, ..Default::default() };
                succeed("a new password", auth.user_change_password(change)).await.map(drop)
            }
            6 => succeed("a new role", auth.role_add(AuthRoleAddRequest { name: text }))
                .await
                .map(drop),
            7 => {
                let delete = DeleteRangeRequest::between(put("a").key, put("b").key);
                succeed("a deletion", kv.delete_range(delete)).await.map(drop)
            }
            8..=10 => {
                let both = TxnRequest {
                    success: vec![put("b").into(), put("a").into()],
                    ..Default::default()
                };
                succeed("a transaction", kv.txn(both)).await.map(drop)
            }
            _ => succeed("a put", kv.put(put("a"))).await.map(drop),
        }
    }

    async fn remember(&mut self, began: Time) -> Checked {
        // The download has removed the hash, for which `State::of` expects room.
        let file = [download_snapshot(&self.client).await?, vec![0; HASH_BYTES]].concat();
        let state = State::of(&file)?;
        self.past.0.push((began, now(), state));
        Ok(())
    }

    fn restore(&self, route: &Route) -> Checked<State> {
        State::of(&self.site.stored(route).restore(route).map_err(Trouble::Violation)?)
    }

    /// Waits until the latest stored moment has exactly the present keys, leases and users.
    async fn await_present(&self, limit: Duration) -> Checked {
        let began = now();
        loop {
            let route = self.site.catalog().route(Moment::Latest).ok();
            let route = route.filter(|route| route.files.iter().any(|name| name.is_mark()));
            let (found, present) =
                (route.map(|it| self.restore(&it)).transpose()?, self.past.present());
            if found.as_ref() == Some(present) {
                return Ok(());
            }
            wait(450).await;
            require(now().since(began) <= limit, || {
                let warnings = self.site.warnings.lock();
                format!(
                    "after {limit:?}, {found:?} is stored instead of {present:?}; warnings: {warnings:?}"
                )
            })?;
        }
    }

    fn check(&mut self) -> Checked {
        self.site.check().map_err(Trouble::Violation)?;
        let gaps =
            Vec::from_iter(self.site.catalog_without_retention().gaps().into_iter().flatten());
        require(gaps == self.lost, || format!("the gaps are {gaps:?} instead of {:?}", self.lost))?;
        let catalog = self.site.catalog();
        for _ in 0..8 {
            let revision =
                self.lab.dice.between(1..=self.past.present().revision as u64 + 1) as i64;
            let time = Time(now().0 - self.lab.dice.below(12_000) as i64);
            for (moment, is_listed) in [
                (
                    Moment::Revision(revision),
                    catalog.revisions().iter().any(|it| it.contains(&revision)),
                ),
                (Moment::Time(time), catalog.times().iter().any(|it| it.contains(&time))),
            ] {
                let route = catalog.route(moment);
                if let Ok(route) = &route {
                    self.past.judge(moment, route, &self.restore(route)?)?;
                }
                require(route.is_ok() == is_listed, || {
                    format!("the list is wrong about {moment:?}: {route:?}")
                })?;
            }
        }
        Ok(())
    }
}
