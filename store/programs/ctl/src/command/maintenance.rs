//! The `defrag` and `move-leader` commands.

use detcd_api::etcdserverpb::{DefragmentRequest, MoveLeaderRequest, StatusRequest};
use openraft_rt::Instant as _;

use super::{endpoint, ids};
use crate::cli::{Defrag, Global, MoveLeader};
use crate::duration::{self, Moment};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::json::object;
use crate::print::{Report, Style};
use crate::session::{Session, sent};

/// Defragments one endpoint after the other and reports each when it is done.
pub async fn defrag(defrag: &Defrag, global: &Global, say: &mut impl Say) -> Result<()> {
    let mut failed = false;
    for endpoint in endpoint::chosen(defrag.cluster, global).await? {
        let begin = Moment::now();
        let done = async {
            let session = Session::open_one(&endpoint, global).await?;
            sent!(session, maintenance.defragment(DefragmentRequest {})).await
        };
        let done = done.await;
        let took = duration::text(begin.elapsed());
        match done {
            Ok(_) => {
                let line = format!("Finished defragmenting etcd member[{endpoint}]. took {took}\n");
                say(line.as_bytes());
            }
            Err(failure) => {
                failed = true;
                let text = failure.text.unwrap_or_default();
                notice!("Failed to defragment etcd member[{endpoint}]. took {took}. ({text})");
            }
        }
    }
    // The errors were printed above, so fail without a message.
    if failed { Err(Failure { text: None, code: 1 }) } else { Ok(()) }
}

/// Finds the leader among the endpoints, and asks it to transfer its leadership.
pub async fn move_leader(
    command: &MoveLeader,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let refusal = "move-leader command needs 1 argument";
    let target_id = ids::transferee(ids::one(&command.arguments, refusal)?)?;
    for endpoint in &global.endpoints {
        let session = Session::open_one(endpoint, global).await?;
        let status = sent!(session, maintenance.status(StatusRequest {})).await?;
        let member = status.header.map_or(0, |header| header.member_id);
        if status.leader != member {
            continue;
        }
        sent!(session, maintenance.move_leader(MoveLeaderRequest { target_id })).await?;
        let line = format!("Leadership transferred from {member:x} to {target_id:x}");
        let report = Report::of_lines([line]).fields(|_| Vec::new()).json(object());
        say(&report.print(style)?);
        return Ok(());
    }
    let endpoints = global.endpoints.join(" ");
    Err(Failure::arguments(format!("no leader endpoint given at [{endpoints}]")))
}
