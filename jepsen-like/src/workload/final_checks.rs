//! Checks a cluster after all faults have ended. Every member must serve requests, leases must
//! expire, members must have the same data, and watches must receive all events.
//!
//! Each check has a time limit. A check that times out fails the test, just as a violated guarantee does.

use std::time::Duration;

use super::generate::everything;
use super::{Endpoints, Login, MaintenanceSession, Progress, Recorder, Session, StopSign, World};
use crate::history::{Blob, LeaseRequest, LeaseResponse, PutRequest, Request, Response};

/// Time limit for each check.
const LIMIT: Duration = Duration::from_secs(60);
/// Time limit of one request.
const ATTEMPT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(100);
/// Pause between two requests for the list of leases.
const LEASE_POLL: Duration = Duration::from_millis(250);
/// Pause between the writes that advance the revision while the check waits for watches. A watch may start up to 20
/// revisions in the future, and makes no progress until the store reaches its start.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);

/// A check that timed out although all faults had ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missed {
    /// When the check began, from the start of the run.
    pub since: Duration,
    /// When the check gave up.
    pub until: Duration,
    pub what: String,
}

pub(super) struct FinalChecks<'a, W: World> {
    pub(super) machine: &'a W,
    pub(super) recorder: &'a Recorder,
    pub(super) members: &'a Endpoints,
    pub(super) login: Option<Login>,
}

impl<W: World> FinalChecks<'_, W> {
    /// Runs all checks and stops at the first failure.
    pub(super) async fn run(&self, progress: &Progress, hurry: &StopSign) -> Result<(), Missed> {
        let mut session = self.session();
        for member in 0..self.members.count() {
            self.serves(&mut session, self.members.at(member)).await?;
        }
        self.leases_end(&mut session).await?;
        self.hashes().await?;
        hurry.raise();
        self.watches(&mut session, progress).await?;
        self.final_reads(&mut session).await
    }

    fn session(&self) -> Session<W> {
        Session::new(self.machine.clone(), self.recorder).with_login(self.login.clone())
    }

    fn missed(&self, since: Duration, what: String) -> Missed {
        Missed { since, until: self.machine.elapsed(), what }
    }

    /// Checks that a member acknowledges a write, and then answers a linearizable read.
    async fn serves(&self, session: &mut Session<W>, member: usize) -> Result<(), Missed> {
        let since = self.machine.elapsed();
        let mut is_written = false;
        while self.machine.elapsed() < since + LIMIT {
            let request = if is_written { everything(false, 0) } else { put(session) };
            match session.call(member, request, ATTEMPT).await {
                Some(Response::Range(_)) => return Ok(()),
                Some(_) => is_written = true,
                None => self.machine.sleep(POLL).await,
            }
        }
        let what = if is_written { "answers no read" } else { "acknowledges no write" };
        Err(self.missed(since, format!("member {member} {what}")))
    }

    /// Waits until all leases have expired. The clients have stopped renewing them.
    async fn leases_end(&self, session: &mut Session<W>) -> Result<(), Missed> {
        let since = self.machine.elapsed();
        let mut left = "no member lists the leases".to_owned();
        for attempt in 0.. {
            if self.machine.elapsed() >= since + LIMIT {
                break;
            }
            let member = self.members.at(attempt);
            let request = Request::Lease(LeaseRequest::List);
            if let Some(Response::Lease(LeaseResponse::List { leases, .. })) =
                session.call(member, request, ATTEMPT).await
            {
                // The list shows the state that this member has applied, which may lag behind other members.
                let Some(first) = leases.first() else { return Ok(()) };
                left = format!("{} leases are left, the first of them {first}", leases.len());
            }
            self.machine.sleep(LEASE_POLL).await;
        }
        Err(self.missed(since, left))
    }

    /// Requests the hash of the same revision from every member. The checker compares the hashes.
    async fn hashes(&self) -> Result<(), Missed> {
        let revision = self.recorder.knowledge(|known| known.revision);
        for place in 0..self.members.count() {
            let member = self.members.at(place);
            let since = self.machine.elapsed();
            let mut caretaker = MaintenanceSession { session: self.session(), member };
            while !caretaker.hash(revision).await {
                if self.machine.elapsed() >= since + LIMIT {
                    let what = format!("member {member} does not hash revision {revision}");
                    return Err(self.missed(since, what));
                }
                self.machine.sleep(POLL).await;
            }
        }
        Ok(())
    }

    /// Waits until every watch has received all events.
    ///
    /// A watch without events advances only through progress notifications. The store sends none while any watch on the
    /// same stream starts at a future revision. So this check keeps writing, to move the store past all
    /// start revisions.
    async fn watches(&self, session: &mut Session<W>, progress: &Progress) -> Result<(), Missed> {
        let since = self.machine.elapsed();
        let newest = self.recorder.knowledge(|known| known.revision);
        let mut place = 0;
        loop {
            let behind = progress.behind(newest);
            let Some((watch, next)) = behind.first() else { return Ok(()) };
            if self.machine.elapsed() >= since + LIMIT {
                let text = format!(
                    "watch {watch} still waits for revision {next} while the store is at {newest} \
                     ({} watches are behind)",
                    behind.len()
                );
                return Err(self.missed(since, text));
            }
            let request = put(session);
            session.call(self.members.at(place), request, ATTEMPT).await;
            place += 1;
            self.machine.sleep(WRITE_INTERVAL).await;
        }
    }

    /// Reads all keys from every member, at the newest revision and at older ones.
    async fn final_reads(&self, session: &mut Session<W>) -> Result<(), Missed> {
        let (newest, compacted) =
            self.recorder.knowledge(|known| (known.revision, known.compacted));
        let oldest = compacted.max(1);
        for place in 0..self.members.count() {
            let member = self.members.at(place);
            for serializable in [false, true] {
                let since = self.machine.elapsed();
                while session.call(member, everything(serializable, 0), ATTEMPT).await.is_none() {
                    if self.machine.elapsed() >= since + LIMIT {
                        let what = format!("member {member} answers no final read");
                        return Err(self.missed(since, what));
                    }
                    self.machine.sleep(POLL).await;
                }
            }
            // These reads may fail, because a compaction with an unknown outcome may have removed their revisions.
            for part in 0..4 {
                let revision = oldest + (newest - oldest) * part / 4;
                session.call(member, everything(true, revision), ATTEMPT).await;
            }
        }
        Ok(())
    }
}

/// A write to a key that no other client uses.
fn put<W: World>(session: &Session<W>) -> Request {
    let op = session.recorder().new_op();
    let value = Blob::from(format!("after {op}").as_str());
    Request::Put(PutRequest { key: Blob::from("aftermath"), value, ..PutRequest::default() })
}
