//! Checks that members release everything once their clients have left.
//!
//! No response reveals a lost permit or a forgotten charge, but enough of them would stop a member.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::findings::{Findings, seconds};
use crate::run::cluster::links::Link;
use crate::run::cluster::members::Members;

const POLL: Duration = Duration::from_millis(20);

/// Ends all connections of clients, and waits until no member holds anything for them. `limit` must exceed the request
/// timeout, because a proposal outlives its client.
pub(crate) async fn check(members: &Members, findings: &Findings, limit: Duration) {
    let begin = members.world.true_time();
    loop {
        let mut leaks = Vec::new();
        for member in members.all() {
            for (one, other) in members.links.machines(Link::to_clients(member)) {
                members.network().reset_connections(one, other);
            }
            let held = members.cluster.held(member).into_iter();
            leaks.extend(
                held.map(|(what, amount)| format!("member {member} holds {amount} {what}")),
            );
        }
        if leaks.is_empty() {
            return;
        }
        if members.world.true_time() >= begin + limit {
            let message =
                format!("{} after the clients left, {}", seconds(limit), leaks.join(", "));
            return findings.add_since(begin, "rest", message);
        }
        SimRuntime::sleep(POLL).await;
    }
}
