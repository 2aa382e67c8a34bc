//! Freezes most members, asks the others, and lets the cluster recover.

use std::time::{Duration, Instant};

use detcd_api::Client;
use detcd_api::etcdserverpb::{AuthRoleAddRequest, AuthenticateRequest};
use futures_util::future::join_all;
use launcher::Signal;

use super::Result;
use super::cluster::{Cluster, eventually};
use super::streams::{self, Watch};
use super::transcript::{Transcript, ask};
use crate::auth::Call;
use crate::channel::Channel;
use crate::generate::{Area, program};
use crate::request::Request;
use crate::server_state::ServerState;

/// A call that takes this long has waited for the request timeout.
const HELD: Duration = Duration::from_secs(6);

pub(super) async fn play(
    cluster: &mut Cluster,
    left: &[usize],
    seed: u64,
    notes: &mut Transcript,
) -> Result {
    let mut known = ServerState::default();
    notes.run("before", &cluster.clients[0], &mut known, program(seed, 0, Area::Kv)).await;
    cluster.settle().await?;
    let strict = ServerState { requires_leader: true, ..known.clone() };
    let (mut ending, mut lasting) = (Vec::new(), Vec::new());
    for client in left.iter().map(|it| &cluster.clients[*it]) {
        ending.push((
            Watch::open(client, &strict, "").await,
            streams::renewals(client, &strict).await?,
        ));
        lasting.push(Watch::open(client, &known, "").await);
    }
    signal_others(cluster, left, Signal::STOP)?;
    for (watch, renewals) in ending {
        notes.note("a watch that requires a leader", watch.rest().await);
        notes.note("renewals that require a leader", renewals.await);
    }
    for client in left.iter().map(|it| &cluster.clients[*it]) {
        ask_all("with hasleader", client, &strict, seed, notes).await;
        ask_all("plain", client, &known, seed, notes).await;
        notes.note(
            "a new watch with hasleader",
            Watch::open(client, &strict, "").await.rest().await,
        );
        lasting.push(Watch::open(client, &known, "").await);
    }
    signal_others(cluster, left, Signal::CONT)?;
    cluster.settle().await?;
    eventually("a write", async || cluster.clients[0].kv().put(streams::last_put()).await.ok())
        .await?;
    // The revision of this event also shows that no refused write has taken effect.
    for watch in lasting {
        notes.note("a plain watch after the outage", watch.rest().await);
    }
    Ok(())
}

fn signal_others(cluster: &mut Cluster, left: &[usize], signal: Signal) -> Result {
    let mut others = cluster.processes.iter_mut().enumerate().filter(|(it, _)| !left.contains(it));
    Ok(others.try_for_each(|(_, process)| process.signal(signal))?)
}

async fn ask_all(
    case: &str,
    client: &Client<Channel>,
    known: &ServerState,
    seed: u64,
    notes: &mut Transcript,
) {
    let generated = (1..5).flat_map(|number| {
        [Area::Lease, Area::Maintenance].map(|area| program(seed, number, area))
    });
    let about_users = [
        Call::Status,
        Call::UserList,
        Call::RoleAdd(AuthRoleAddRequest { name: "late".to_owned() }),
        Call::Authenticate(AuthenticateRequest::default()),
    ];
    let timed = async |request: Request| {
        let begin = Instant::now();
        let mut answer = ask(client, &mut known.clone(), request.clone()).await;
        answer.insert("held".to_owned(), (begin.elapsed() > HELD).to_string());
        (request, answer)
    };
    let requests = generated.flatten().chain(about_users.map(Request::Auth));
    for (request, answer) in join_all(requests.map(timed)).await {
        notes.note_request(case, request, answer);
    }
}
