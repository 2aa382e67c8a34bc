//! Runs the workload on a cluster of real servers, in rounds.
//!
//! Each round has its own history. A round starts with an empty key space, and ends with checks after all faults are
//! healed. So a run of several hours keeps only one round's history in memory, and reports a violation within minutes.

use std::time::Duration;

use detcd_api::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest, StatusRequest};
use tonic::Status;

use super::final_checks::{FinalChecks, Missed};
use super::login::Caller;
use super::{
    ClientSetup, Endpoints, Mix, Progress, Recorder, Session, StopSign, Tally, Version, Workload,
    World, set_up,
};
use crate::checker::{self, Clocks, Report};
use crate::history::{Event, History, Micros, OpId};

/// Time limit for the cluster to serve requests at the beginning of a round.
const LIMIT: Duration = Duration::from_secs(60);
/// Time limit for each step with one member: connecting, logging in, and deleting all keys.
const ATTEMPT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(100);
/// A write without a response may still take effect this long after the client gave up, even in the next round. Servers
/// normally give up earlier, but a paused server gives up only after it resumes.
const LATE_WRITES: Duration = Duration::from_secs(120);

/// The key that `clear` deletes to create the revision at which a round begins. It sorts before the workload's keys. So
/// a watch that starts at that revision does not receive the deletion, which the round's history lacks.
const LAST_KEY: &[u8] = b"begin";

/// A cluster of real servers that is used for several rounds.
pub trait RealWorld: World {
    fn count(&self) -> usize;

    /// Returns a handle to the same cluster, with a new seed for the next round.
    #[must_use]
    fn next_round(&self) -> Self;
}

#[derive(Debug)]
pub struct Rounds<W> {
    world: W,
    recorder: Recorder,
    members: Endpoints,
    workload: Workload,
    has_users: bool,
    /// Events of writes from the previous round that got no response and may still take effect.
    open: Vec<Event>,
}

/// The result of one round.
#[derive(Debug, Clone)]
pub struct Round {
    /// Everything that clients did and saw.
    pub history: History,
    /// The availability checks that timed out although no fault was active. Each of them fails the test.
    pub missed: Vec<Missed>,
    /// Counts since the beginning of the run, not only of this round.
    pub tally: Tally,
    /// The oldest version that any member runs.
    pub version: Version,
}

impl Round {
    /// Runs all checkers. This takes several seconds of CPU time.
    pub fn judge(&self) -> Report {
        // A new leader may extend leases by twice the election timeout, whose default in etcd is 1 s.
        let clocks = Clocks { fast_ppm: 0, extension: 2_000_000 };
        checker::check(&self.history, &checker::Options { clocks, ..checker::Options::default() })
    }
}

impl<W: RealWorld> Rounds<W> {
    /// Prepares the workload, which must be the cluster's only writer. Members may fail in any way, but the membership
    /// must not change.
    pub fn new(world: W, workload: Workload) -> Self {
        let clock = world.clone();
        let recorder = Recorder::new(move || clock.elapsed());
        let members = Endpoints::new(1..=world.count());
        let workload = Workload { complete_watchers: 1, ..workload };
        Self { world, recorder, members, workload, has_users: false, open: Vec::new() }
    }

    /// The recorder that all rounds share. Its request counts show the progress of the run.
    pub fn recorder(&self) -> Recorder {
        self.recorder.clone()
    }

    /// Runs clients with a mix of requests until `stop` is raised, and then checks the cluster. Inject faults only
    /// after `ready` is raised, and heal all faults before you raise `stop`.
    pub async fn run(&mut self, mix: Mix, ready: &StopSign, stop: &StopSign) -> Round {
        self.workload.mix = mix;
        self.world = self.world.next_round();
        let (version, missed) = match self.begin().await {
            Ok(version) => {
                ready.raise();
                (version, self.work(version, stop).await.err())
            }
            Err(missed) => (Version::NEWEST, Some(missed)),
        };
        let mut events = self.recorder.take();
        // Clients on different threads can record their events out of order.
        events.sort_by_key(Event::time);
        self.open = open(&events, self.recorder.now());
        let (history, missed) = (History::from(events), missed.into_iter().collect());
        Round { history, missed, tally: self.recorder.tally(), version }
    }

    /// Waits until the cluster serves requests, and deletes all keys.
    async fn begin(&mut self) -> Result<Version, Missed> {
        let since = self.world.elapsed();
        let mut why = "no member can be reached".to_owned();
        while self.world.elapsed() < since + LIMIT {
            match self.prepare().await {
                Ok((version, revision)) => {
                    let open = std::mem::take(&mut self.open);
                    self.recorder.begin(open, revision);
                    return Ok(version);
                }
                Err(status) => why = status.message().to_owned(),
            }
            self.world.sleep(POLL).await;
        }
        let what = format!("the cluster does not serve at the beginning of the round: {why}");
        Err(Missed { since, until: self.world.elapsed(), what })
    }

    async fn prepare(&self) -> Result<(Version, i64), Status> {
        let mut session = self.crew(Version::NEWEST).session(&self.world);
        let mut version = Version::NEWEST;
        let mut revision = 1;
        for place in 0..self.members.count() {
            let Some(client) = session.caller(self.members.at(place), ATTEMPT).await else {
                return Err(Status::unavailable("a member cannot be reached"));
            };
            let limit = self.world.timeout(ATTEMPT, async {
                let status = client.maintenance().status(StatusRequest {}).await?.into_inner();
                version = version.min(Version::parse(&status.version).unwrap_or(version));
                revision = clear(&client).await?;
                Ok::<(), Status>(())
            });
            limit.await.map_err(|_| Status::deadline_exceeded("a member does not answer"))??;
        }
        Ok((version, revision))
    }

    fn crew(&self, version: Version) -> ClientSetup<impl Fn(&str) -> W> {
        ClientSetup {
            machine: |_: &str| self.world.clone(),
            recorder: self.recorder.clone(),
            members: self.members.clone(),
            workload: self.workload.clone(),
            version,
        }
    }

    async fn work(&mut self, version: Version, stop: &StopSign) -> Result<(), Missed> {
        let since = self.world.elapsed();
        let users = self.workload.users;
        if users > 0 && !self.has_users {
            let mut session = Session::new(self.world.clone(), &self.recorder);
            if !set_up(&mut session, &self.members, users).await {
                let what = "adding users failed although no fault was active".to_owned();
                return Err(Missed { since, until: self.world.elapsed(), what });
            }
            self.has_users = true;
        }
        let crew = self.crew(version);
        let (progress, hurry) = (Progress::default(), StopSign::default());
        let watchers = crew.watchers(&progress, &hurry);
        let working = [crew.clients(), crew.users(), crew.holders()];
        while !stop.is_raised() {
            self.world.sleep(POLL).await;
        }
        self.recorder.healed();
        for tasks in working {
            tasks.stop().await;
        }
        let aftermath = FinalChecks {
            machine: &self.world,
            recorder: &self.recorder,
            members: &self.members,
            login: crew.login(),
        };
        let looked = aftermath.run(&progress, &hurry).await;
        watchers.stop().await;
        looked
    }
}

/// Deletes all keys, compacts the history, and returns the revision of the last deletion.
async fn clear<C: super::Channel>(client: &Caller<C>) -> Result<i64, Status> {
    let all = bytes::Bytes::from_static(&[0]);
    loop {
        let key = bytes::Bytes::from_static(LAST_KEY);
        client.kv().put(PutRequest { key, ..Default::default() }).await?;
        let everything =
            DeleteRangeRequest { key: all.clone(), range_end: all.clone(), ..Default::default() };
        let deleted = client.kv().delete_range(everything).await?.into_inner();
        if deleted.deleted == 1 {
            let revision = deleted.header.map_or(0, |header| header.revision);
            client.kv().compact(CompactionRequest { revision, physical: false }).await?;
            return Ok(revision);
        }
    }
}

/// Selects the events of requests that got no response and may still take effect.
fn open(events: &[Event], now: Micros) -> Vec<Event> {
    let late = Micros::try_from(LATE_WRITES.as_micros()).unwrap_or(Micros::MAX);
    let unknown = |event: &Event| match event {
        Event::Info { time, op, .. } if *time + late > now => Some(*op),
        _ => None,
    };
    let unknown: std::collections::BTreeSet<OpId> = events.iter().filter_map(unknown).collect();
    let is_open = |event: &&Event| match event {
        Event::Invoke { op, .. } | Event::Info { op, .. } => unknown.contains(op),
        _ => false,
    };
    events.iter().filter(is_open).cloned().collect()
}
