//! Finds a moment in which all members are ready.
//!
//! Each member works in rounds. It marks the present in the log, catches up with the mark, and then repeats that it is
//! ready. A member that hears the same from all others within one round signals the switch.

use std::time::Duration;

use detcd_etcd_format::FileMember;
use detcd_machine::Machine;
use detcd_runtime::Runtime;
use futures_util::future::join_all;
use openraft_rt::Instant;

use super::standby::Standby;
use super::tail::glance;
use super::{Etcd, MoveError, Progress, Signal};
use crate::takeover::Folders;

const ROUND: Duration = Duration::from_secs(2);
const READY_PAUSE: Duration = Duration::from_millis(200);
/// Without compactions, a long wait would fill the disk and the quota.
const COMPACTION_PAUSE: Duration = Duration::from_secs(30);

struct RollCall<'a, R: Runtime> {
    standby: &'a mut Standby<R>,
    etcd: &'a dyn Etcd,
    /// The members that run etcd, and have not been ready in this round.
    missing: Vec<FileMember>,
    /// Until then, a signal to switch belongs to an earlier attempt.
    was_ready: bool,
    must_switch: bool,
}

pub(super) async fn until_switch<R: Runtime>(
    standby: &mut Standby<R>,
    etcd: &dyn Etcd,
) -> Result<(), MoveError> {
    let members = standby.members.list();
    let mut call =
        RollCall { standby, etcd, missing: Vec::new(), was_ready: false, must_switch: false };
    let mut compacted = R::Instant::now();
    while !call.must_switch {
        if !etcd.is_running() {
            return Err(MoveError::Etcd("etcd has ended".to_owned()));
        }
        // The others may have switched before their signal reached this member.
        let Some(staying) = quorum_on_etcd(&members, etcd).await else { break };
        call.round(staying).await?;
        if compacted.elapsed() >= COMPACTION_PAUSE
            && call.standby.state.with_machine(Machine::compaction_pending)
        {
            call.compact().await?;
            compacted = R::Instant::now();
        }
    }
    Ok(())
}

impl<R: Runtime> RollCall<'_, R> {
    async fn round(&mut self, staying: Vec<FileMember>) -> Result<(), MoveError> {
        let (begin, mark) = (R::Instant::now(), Signal::Mark(R::random_u64()));
        match publish::<R>(self.etcd, mark, ROUND).await {
            Ok(revision) => self.catch_up(mark, revision).await?,
            Err(problem) => {
                self.etcd.report(Progress::Delayed(problem));
                return self.listen(READY_PAUSE).await;
            }
        }
        if begin.elapsed() >= ROUND {
            self.etcd.report(Progress::Delayed("the copy is catching up with etcd".to_owned()));
            return Ok(());
        }
        let own = self.standby.owner.member_id;
        self.missing = staying.into_iter().filter(|member| member.id != own).collect();
        while !self.must_switch && begin.elapsed() < ROUND {
            self.was_ready = true;
            // Only the log shows whether a signal has arrived, and the next round reports a lasting failure.
            _ = match self.missing.is_empty() {
                true => publish::<R>(self.etcd, Signal::Switch, READY_PAUSE).await,
                false => send::<R>(self.etcd, Signal::Ready(own), READY_PAUSE).await,
            };
            self.listen(READY_PAUSE).await?;
        }
        if !self.must_switch && !self.missing.is_empty() {
            self.etcd.report(Progress::Waiting(self.missing.clone()));
        }
        Ok(())
    }

    /// Applies the entries up to `mark`, at which etcd had `revision`.
    async fn catch_up(&mut self, mark: Signal, revision: i64) -> Result<(), MoveError> {
        while self.apply_next().await? != Some(mark) {
            if self.must_switch {
                return Ok(());
            }
        }
        self.standby.require_revision(revision)
    }

    async fn listen(&mut self, time: Duration) -> Result<(), MoveError> {
        let deadline = R::Instant::now() + time;
        while !self.must_switch && self.standby.has_entry_by(deadline).await? {
            self.apply_next().await?;
        }
        Ok(())
    }

    async fn apply_next(&mut self) -> Result<Option<Signal>, MoveError> {
        let signal = self.standby.apply_next().await?;
        match signal {
            Some(Signal::Ready(id)) => self.missing.retain(|member| member.id != id),
            Some(Signal::Switch) => self.must_switch = self.was_ready,
            Some(Signal::Mark(_)) | None => {}
        }
        Ok(signal)
    }

    /// First waits until the others no longer count this member as ready.
    async fn compact(&mut self) -> Result<(), MoveError> {
        self.listen(2 * ROUND).await?;
        if self.must_switch { Ok(()) } else { self.standby.compact().await }
    }
}

/// Sends a signal and a second entry, because etcd writes its commit index to the log only with the next entry.
/// Returns etcd's revision at the signal.
pub(super) async fn publish<R: Runtime>(
    etcd: &dyn Etcd,
    signal: Signal,
    limit: Duration,
) -> Result<i64, String> {
    let revision = send::<R>(etcd, signal, limit).await?;
    send::<R>(etcd, Signal::Mark(0), limit).await?;
    Ok(revision)
}

async fn send<R: Runtime>(etcd: &dyn Etcd, signal: Signal, limit: Duration) -> Result<i64, String> {
    let sent = R::timeout(limit, etcd.delete(signal.key())).await;
    sent.map_err(|_| format!("etcd has not answered a write within {limit:?}"))?
}

pub(super) async fn refuse_if_left_behind<R: Runtime>(
    folders: &Folders,
    etcd: &dyn Etcd,
) -> Result<(), MoveError> {
    let stored = glance::<R, _>(folders, |content| content.membership()).await?;
    quorum_on_etcd(&stored.members, etcd).await.map(drop).ok_or(MoveError::LeftBehind)
}

/// The members that do not run detcd; `None` if they are too few for a quorum.
async fn quorum_on_etcd(members: &[FileMember], etcd: &dyn Etcd) -> Option<Vec<FileMember>> {
    let moved = join_all(members.iter().map(|member| etcd.has_moved(member))).await;
    let staying = members.iter().zip(moved).filter(|(_, has_moved)| !has_moved);
    let staying: Vec<_> = staying.map(|(member, _)| member.clone()).collect();
    let voters = |members: &[FileMember]| members.iter().filter(|it| !it.is_learner).count();
    (staying.len() == members.len() || voters(&staying) > voters(members) / 2).then_some(staying)
}
