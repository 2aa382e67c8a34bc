//! The leader's part of a rejoin: finds waiting members, and sends them the state.
//!
//! The leader calls the member, and never the reverse. So only the owner of the registered peer URL gets the state and
//! the member's place. With TLS, that owner needs a certificate for the URL's host.

use detcd_api::peer;
use detcd_machine::{AlarmCommand, Command, Requester};
use detcd_raft::peers::Purpose;
use detcd_raft::{Proposal, Raft, snapshot_chunks};
use detcd_replica::{Member, Replica};
use detcd_runtime::Runtime;
use detcd_state::Generation;
use detcd_telemetry::throttle::Throttle;
use futures_util::StreamExt;
use futures_util::future::join_all;
use openraft_rt::{Instant, WatchReceiver};
use tonic::{Code, Request};

use crate::calls::{client, condition};
use crate::divergence::{alarm_for, is_in_doubt};
use crate::progress::EXPECTED_BYTES;

/// A transfer may fail only at its end, so the pause after a failure doubles up to this many election timeouts.
const PAUSE_MAX: u32 = 8;

/// Runs until the member stops.
pub async fn serve_rejoins<R: Runtime>(replica: Replica<R>, raft: Raft<R>) {
    let timeout = replica.config().election_timeout();
    let (mut pause, mut warnings) = (timeout / 2, Throttle::<R>::default());
    loop {
        R::sleep(pause).await;
        let silent = silent_members(&replica, &raft);
        let results = join_all(silent.iter().map(|member| repair(&replica, member))).await;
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
    replica
        .cluster()
        .members()
        .into_iter()
        .filter(|member| answers.contains_key(&member.id))
        .collect()
}

/// Does nothing unless the member waits for a repair.
async fn repair<R: Runtime>(replica: &Replica<R>, member: &Member) -> Result<(), String> {
    assert_ne!(member.id, replica.member_id(), "a leader never replaces its own data");
    let Some(waiting) = condition(replica, member).await.ok().filter(|it| it.token != 0) else {
        return Ok(());
    };
    // A cluster that was founded again must not replace the files of its predecessor.
    if member.name != waiting.name && (waiting.has_files || !member.name.is_empty()) {
        return Err("the member has never run in this cluster under its present name".into());
    }
    let mut others = replica.cluster().members();
    others.retain(|other| ![member.id, replica.member_id()].contains(&other.id));
    let conditions = join_all(others.iter().map(|other| condition(replica, other))).await;
    if conditions.iter().any(|it| it.as_ref().is_err_and(|it| it.code() == Code::Unimplemented)) {
        return Err("another member runs a release without self-repair".into());
    }
    check_alarms(replica)?;
    raise_generation(replica, member.id).await?;
    // The cluster may write again if the member had diverged.
    let disarm = Command::Alarm(AlarmCommand::Deactivate(alarm_for(member.id)));
    replica.propose(Requester::Member, disarm).await.map_err(text)?;
    let mut client = client(replica, member, Purpose::Snapshot).await.map_err(text)?;
    let mut reader = replica.state().storage().snapshot().await.map_err(text)?;
    reader.build_on(None);
    let expected_bytes = reader.estimated_bytes();
    let chunks = snapshot_chunks(Default::default(), reader, replica.config().snapshot_send_rate);
    let token = waiting.token;
    let chunks = chunks.map(move |chunk| peer::RejoinChunk { token, data: chunk.data });
    let mut request = Request::new(chunks);
    request.metadata_mut().insert(EXPECTED_BYTES, expected_bytes.into());
    client.rejoin(request).await.map_err(text)?;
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

/// From this entry on, the member's earlier data directory counts for nothing.
async fn raise_generation<R: Runtime>(replica: &Replica<R>, member: u64) -> Result<(), String> {
    let local = replica.leader_ops();
    let raising = async {
        let term = local.read_log_id().await?.leader_id.term;
        let number = replica.peers().generation(member).saturating_add(1);
        let command = Generation { member, number }.to_command();
        local.propose_in_term(Proposal::new(&Requester::Member, &command), term).await
    };
    let raised = R::timeout(replica.config().request_timeout(), raising).await;
    raised.map_err(|_| "no quorum has stored the member's generation")?.map(drop).map_err(text)
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
