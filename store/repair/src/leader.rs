//! The leader's part of a rejoin: finds waiting members, and sends them the state.
//!
//! The leader calls the member, and never the reverse. So only the owner of the registered peer URL gets the state and
//! the member's place. With TLS, that owner needs a certificate for the URL's host.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use detcd_api::peer;
use detcd_machine::{AlarmCommand, Command, Requester};
use detcd_raft::peers::Purpose;
use detcd_raft::{Raft, snapshot_chunks};
use detcd_replica::corruption::Checker;
use detcd_replica::{Member, Replica};
use detcd_runtime::Runtime;
use detcd_telemetry::throttle::Throttle;
use futures_util::StreamExt;
use futures_util::future::join_all;
use openraft_rt::{Instant, WatchReceiver};
use tonic::Code;

use crate::calls::{client, condition};
use crate::divergence::{alarm_for, is_in_doubt};

/// A transfer may fail only at its end, so the pause after a failure doubles up to this many election timeouts.
const PAUSE_MAX: u32 = 8;

/// Runs until the member stops.
pub async fn serve_rejoins<R: Runtime>(replica: Replica<R>, raft: Raft<R>) {
    let timeout = replica.config().election_timeout();
    let (mut pause, mut warnings) = (timeout / 2, Throttle::<R>::default());
    let is_disputed = AtomicBool::new(false);
    loop {
        R::sleep(pause).await;
        let silent = silent_members(&replica, &raft);
        let results =
            join_all(silent.iter().map(|member| repair(&replica, member, &is_disputed))).await;
        let failure =
            silent.iter().zip(results).find_map(|(member, it)| Some((member.id, it.err()?)));
        pause = if failure.is_some() { (2 * pause).min(PAUSE_MAX * timeout) } else { timeout / 2 };
        if let Some((id, error)) = failure
            && warnings.is_due()
        {
            tracing::warn!("remote-peer-id" = format!("{id:x}"), %error, "cannot repair the member yet");
        }
    }
}

/// Empty unless this member leads.
fn silent_members<R: Runtime>(replica: &Replica<R>, raft: &Raft<R>) -> Vec<Member> {
    let mut answers = raft.metrics().borrow_watched().heartbeat.clone().unwrap_or_default();
    answers.retain(|id, at| {
        *id != replica.member_id() && at.is_none_or(|at| at.elapsed() > 3 * replica.heartbeat())
    });
    if answers.is_empty() {
        return Vec::new();
    }
    replica.members().into_iter().filter(|member| answers.contains_key(&member.id)).collect()
}

/// Does nothing unless the member waits for a repair.
async fn repair<R: Runtime>(
    replica: &Replica<R>,
    member: &Member,
    is_disputed: &AtomicBool,
) -> Result<(), String> {
    let Some(waiting) = condition(replica, member).await.ok().filter(|it| it.token != 0) else {
        return Ok(());
    };
    // A cluster that was founded again must not replace the files of its predecessor.
    if member.name != waiting.name && (waiting.has_files || !member.name.is_empty()) {
        return Err("the member has never run in this cluster under its present name".into());
    }
    let mut others = replica.members();
    others.retain(|other| ![member.id, replica.member_id()].contains(&other.id));
    let conditions = join_all(others.iter().map(|other| condition(replica, other))).await;
    if conditions.iter().any(|it| it.as_ref().is_err_and(|it| it.code() == Code::Unimplemented)) {
        return Err("another member runs a release without self-repair".into());
    }
    // The comparison is slow, so an alarm may also arrive during it.
    check_alarms(replica)?;
    check_hashes(replica, is_disputed).await?;
    check_alarms(replica)?;
    // Any command can be the barrier. This one also lets the cluster write again if the member had diverged.
    let barrier = Command::Alarm(AlarmCommand::Deactivate(alarm_for(member.id)));
    replica.propose(Requester::Member, barrier).await.map_err(text)?;
    let mut client = client(replica, member, Purpose::Snapshot).await.map_err(text)?;
    let mut reader = replica.state().storage().snapshot().await.map_err(text)?;
    reader.build_on(None);
    let chunks = snapshot_chunks(Default::default(), reader, replica.config().snapshot_send_rate);
    let token = waiting.token;
    let chunks = chunks.map(move |chunk| peer::RejoinChunk { token, data: chunk.data });
    client.rejoin(chunks).await.map_err(text)?;
    tracing::info!(
        "remote-peer-id" = format!("{:x}", member.id),
        "sent the state to a member that had lost its data"
    );
    Ok(())
}

fn check_alarms<R: Runtime>(replica: &Replica<R>) -> Result<(), String> {
    match is_in_doubt(replica) {
        true => Err("a CORRUPT alarm puts the leader's own data in doubt".into()),
        false => Ok(()),
    }
}

/// A copy of wrong data could outvote the last correct member. So this process remembers a dispute until a majority agrees.
/// A missing hash is no dispute, because a member with a damaged block may need this repair before it can answer.
async fn check_hashes<R: Runtime>(
    replica: &Replica<R>,
    is_disputed: &AtomicBool,
) -> Result<(), String> {
    let (checker, begin) = (Checker { replica: replica.clone() }, R::Instant::now());
    if let Some(verdict) = checker.is_disputed().await {
        is_disputed.store(verdict, Relaxed);
    }
    if !is_disputed.load(Relaxed) {
        return Ok(());
    }
    // Each comparison makes all members read their data.
    R::sleep(4 * begin.elapsed()).await;
    Err("the other members have different data; see `detcdctl endpoint hashkv --cluster`".into())
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
