//! The `elect` command.

use std::os::unix::ffi::OsStrExt as _;

use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use detcd_api::v3electionpb::{CampaignRequest, LeaderRequest, LeaderResponse, ResignRequest};

use super::lease_session::{Interrupts, LeaseSession};
use crate::cli::{Elect, Global};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::{Answer, Style};
use crate::session::{Session, is_transient, repeated, sent};

/// The TTL of the candidate's lease. A crashed leader is replaced after this time.
const TTL_SECONDS: i64 = 60;
const EXPIRED: &str = "elect: session expired";

/// Campaigns and stays leader until the program is interrupted. With `--listen`, prints the leader
/// instead.
pub async fn run(elect: &Elect, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let refused = |text: &str| Err(Failure::arguments(text));
    let arguments: Vec<_> = elect.arguments.iter().map(|word| word.as_bytes()).collect();
    match (arguments.as_slice(), elect.listen) {
        ([name], true) => observe(name, global, style, say).await,
        ([name, proposal], false) => campaign(name, proposal, global, style, say).await,
        ([_], false) => refused("no proposal argument but -l not set"),
        ([_, _], true) => refused("proposal given but -l is set"),
        _ => refused("elect takes one election name argument and an optional proposal argument"),
    }
}

async fn campaign(
    name: &[u8],
    proposal: &[u8],
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let mut interrupts = Interrupts::noticed()?;
    let session = Session::open(global).await?;
    let mut lease_session = LeaseSession::begin(&session, TTL_SECONDS).await?;
    let ask = |session: Session, lease| {
        let request = CampaignRequest {
            name: name.to_owned().into(),
            lease,
            value: proposal.to_owned().into(),
        };
        async move { session.client.election().campaign(request).await }
    };
    let leading = async {
        let elected = interrupts.cancel(lease_session.win(ask)).await?;
        let leader = elected.ok_or_else(|| Failure::error(EXPIRED))?.leader.unwrap_or_default();
        let session = lease_session.session().await?;
        let found = repeated!(session, kv.range(RangeRequest::key(leader.key.clone()))).await?;
        say(&style.print(&Answer::Range(found))?);
        lease_session.hold(&mut interrupts, EXPIRED).await?;
        let session = lease_session.session().await?;
        let request = ResignRequest { leader: Some(leader) };
        sent!(session, election.resign(request)).await.map(drop)
    };
    let done = leading.await;
    lease_session.end().await;
    done
}

async fn observe(name: &[u8], global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let mut interrupts = Interrupts::noticed()?;
    let session = Session::open(global).await?;
    tokio::select! {
        biased;
        () = interrupts.next() => Ok(()),
        failed = print_leaders(session, name, style, say) => failed,
    }
}

async fn print_leaders(
    mut session: Session,
    name: &[u8],
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let request = LeaderRequest { name: name.to_owned().into() };
    let mut printed = None;
    loop {
        let mut leaders = session.client.election().observe(request.clone()).await;
        let status = loop {
            let told = match &mut leaders {
                Ok(leaders) => leaders.get_mut().message().await,
                Err(status) => break status.clone(),
            };
            match told {
                Err(status) => break status,
                Ok(None) => return Err(Failure::error("elect: observer lost")),
                // Skip a repeat: after a reconnect, the stream begins with the current leader again.
                Ok(Some(LeaderResponse { kv, .. })) if kv == printed => {}
                Ok(Some(LeaderResponse { header, kv })) => {
                    printed.clone_from(&kv);
                    let kvs = kv.into_iter().collect();
                    let found = RangeResponse { header, kvs, ..RangeResponse::default() };
                    say(&style.print(&Answer::Range(found))?);
                }
            }
        };
        if !is_transient(&status) {
            return Err(status.into());
        }
        notice!("Warning: {}; resuming", status.message());
        session.recover().await?;
    }
}
