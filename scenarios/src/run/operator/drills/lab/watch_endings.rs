//! Ends a lagging watcher in every way, and in several ways at once, while its stream waits for progress.

use std::time::Duration;

use detcd_api::authpb::Permission;
use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::{Experiment, Lab, settings, wait};
use crate::run::operator::drills::login::{Login, enable_auth};
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::watches::{Conversation, GRACE_PERIOD, WHOLE_STREAM};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "lagging watchers",
    settings: |dice| {
        let bytes = *dice.pick(&[200, 1 << 20]);
        settings(1, |it| (it.sizes.chunk_rows, it.sizes.chunk_bytes) = (1, bytes))
    },
    perform: |lab| perform(lab).boxed(),
};

pub(super) const UNREAD: Experiment = Experiment {
    name: "unread streams",
    settings: |_| settings(1, |it| it.watch_progress_notify_interval = Duration::from_millis(300)),
    perform: |lab| unread_stream(lab).boxed(),
};

/// The name of the user, of its role and of its password.
const USER: &str = "reader";
const ROUNDS: usize = 8;
const PUTS: usize = 16;
/// The watcher `DOOMED` reads the history of its key, and `BYSTANDER` has nothing to catch up on.
const DOOMED: i64 = 1;
const BYSTANDER: i64 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Ending {
    Cancel,
    Revoke,
    Compact,
}

async fn permit(root: &Login, key: &'static str) -> Checked {
    let perm = Some(Permission { key: key.into(), ..Default::default() });
    let grant = AuthRoleGrantPermissionRequest { name: USER.into(), perm };
    root.change("RoleGrantPermission", grant).await
}

async fn revoke(root: &Login, key: &'static str) -> Checked {
    let (role, key) = (USER.into(), key.into());
    let revoke = AuthRoleRevokePermissionRequest { role, key, ..Default::default() };
    root.change("RoleRevokePermission", revoke).await
}

/// Adds a user that may read the key `open`.
async fn log_in_reader(lab: &Lab, root: &Login) -> Checked<Login> {
    root.change("UserAdd", AuthUserAddRequest::new(USER, USER)).await?;
    root.change("RoleAdd", AuthRoleAddRequest { name: USER.into() }).await?;
    let grant = AuthUserGrantRoleRequest { user: USER.into(), role: USER.into() };
    root.change("UserGrantRole", grant).await?;
    permit(root, "open").await?;
    let login = AuthenticateRequest { name: USER.into(), password: USER.into() };
    let token = succeed("a login", lab.connect(1).await?.auth().authenticate(login)).await?.token;
    Ok(Login { channel: root.channel.clone(), token })
}

async fn perform(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let root = enable_auth(&client, lab.channel(1).await?).await?;
    let mut stream = Conversation::open(&client, Some(&log_in_reader(&lab, &root).await?)).await?;
    stream.send(WatchCreateRequest { watch_id: BYSTANDER, ..WatchCreateRequest::key("open") });
    stream.until_progress().await?;
    for _ in 0..ROUNDS {
        let mut endings = lab.dice.shuffled(vec![Ending::Cancel, Ending::Revoke, Ending::Compact]);
        endings.truncate(1 + lab.dice.weighted(&[6, 3, 1]));
        let responses = round(&mut lab, &root, &mut stream, &endings).await?;
        judge(&responses, &endings)?;
    }
    Ok(())
}

/// Returns all responses of the round. Afterwards the id of the doomed watcher is free.
async fn round(
    lab: &mut Lab,
    root: &Login,
    stream: &mut Conversation,
    endings: &[Ending],
) -> Checked<Vec<WatchResponse>> {
    permit(root, "secret").await?;
    let start_revision = lab.members.status(1).revision + 1;
    for _ in 0..PUTS {
        root.change("Put", PutRequest::new("secret", "")).await?;
    }
    lab.members.host(1).preempt_for(Duration::from_secs(1));
    let create = WatchCreateRequest::key("secret");
    stream.send(WatchCreateRequest { watch_id: DOOMED, start_revision, ..create });
    stream.ask_for_progress();
    let mut responses = vec![stream.next().await?];
    for ending in endings {
        SimRuntime::sleep(lab.dice.millis(0..=20)).await;
        match ending {
            Ending::Cancel => stream.cancel(DOOMED),
            Ending::Revoke => revoke(root, "secret").await?,
            Ending::Compact => {
                let revision = start_revision + PUTS as i64 - 1;
                root.change("Compact", CompactionRequest { revision, physical: false }).await?;
            }
        }
    }
    if endings.contains(&Ending::Revoke) {
        SimRuntime::sleep(GRACE_PERIOD).await;
    }
    // The member must answer the progress request without a further request.
    while responses.iter().all(|response| response.watch_id != WHOLE_STREAM) {
        responses.push(stream.next().await?);
    }
    SimRuntime::sleep(Duration::from_millis(200)).await;
    root.change("Put", PutRequest::new("secret", "too late")).await?;
    stream.cancel(DOOMED);
    responses.extend(stream.until_progress().await?);
    Ok(responses)
}

fn judge(responses: &[WatchResponse], endings: &[Ending]) -> Checked {
    let own: Vec<_> = responses.iter().filter(|response| response.watch_id == DOOMED).collect();
    let mut values = own.iter().flat_map(|it| &it.events).flat_map(|event| &event.kv);
    let is_late = values.any(|kv| !kv.value.is_empty()) && endings != [Ending::Compact];
    // A compacted watcher keeps its id until the client cancels it, and that cancellation is confirmed too.
    let is_ended_once = match &own[own.iter().take_while(|it| !it.canceled).count()..] {
        [end] => {
            let is_revoked = !end.cancel_reason.is_empty();
            let may_be_revoked = endings.contains(&Ending::Revoke);
            let must_be_revoked = may_be_revoked && !endings.contains(&Ending::Cancel);
            end.compact_revision == 0 && (must_be_revoked..=may_be_revoked).contains(&is_revoked)
        }
        [compacted, end] => {
            endings.contains(&Ending::Compact) && compacted.compact_revision > 0 && end.canceled
        }
        _ => false,
    };
    require(responses[0].created && !responses[0].canceled && !is_late && is_ended_once, || {
        let brief =
            |it: &WatchResponse| (it.watch_id, it.events.len(), it.canceled, it.compact_revision);
        format!(
            "after {endings:?}, a stream gets {:?}",
            responses.iter().map(brief).collect::<Vec<_>>()
        )
    })
}

/// A watcher loses its permission while its stream is blocked. Only its last cancellation has a reason, and no progress
/// notification follows it.
async fn unread_stream(mut lab: Lab) -> Checked {
    let root = enable_auth(&lab.ready().await?, lab.channel(1).await?).await?;
    let reader = log_in_reader(&lab, &root).await?;
    permit(&root, "secret").await?;
    let client = lab.connect_with_window(1, 1 << 10).await?;
    let mut stream = Conversation::open(&client, Some(&reader)).await?;
    let create = |watch_id, key| WatchCreateRequest {
        watch_id,
        progress_notify: true,
        ..WatchCreateRequest::key(key)
    };
    stream.send(create(1, "secret"));
    stream.send(create(2, "open"));
    stream.until_progress().await?;
    for _ in 0..12 {
        root.change("Put", PutRequest::new("open", vec![0; 50_000])).await?;
    }
    if lab.dice.percent(50) {
        stream.cancel(1);
        stream.send(create(1, "secret"));
        wait(100).await;
    }
    revoke(&root, "secret").await?;
    root.change("Put", PutRequest::new("secret", "")).await?;
    SimRuntime::sleep(GRACE_PERIOD).await;
    wait(1_000).await;
    let mut responses = stream.until_progress().await?;
    responses.retain(|response| response.watch_id == 1);
    let end = responses.iter().position(|response| !response.cancel_reason.is_empty());
    let has_events = responses.iter().any(|response| !response.events.is_empty());
    require(end.is_some_and(|end| end + 1 == responses.len()) && !has_events, || {
        format!("a watcher without a permission gets {responses:?}")
    })
}
