//! Compares the answers that faults inject with those of a real etcd in the same trouble.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use client_faults::CallError;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use detcd_client::{Channel, Client};
use launcher::{MemberFlags, Process, initial_cluster};
use tempfile::TempDir;
use tokio::time::sleep;
use tokio_stream::{StreamExt, iter, pending};
use tonic::{Code, Request, Status};

use crate::served::Served;

struct Etcd {
    members: Vec<Process>,
    client: Client,
    _folder: TempDir,
}

fn program() -> PathBuf {
    let releases =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../jepsen-like/clients/target/releases");
    let program = releases.join("etcd-3.7.4/etcd");
    assert!(program.is_file(), "run `.ci/build-release etcd-3.7.4` first");
    program
}

impl Etcd {
    async fn start(names: &[&str]) -> Self {
        let folder = TempDir::new().unwrap();
        let flags = |name: &&str| MemberFlags::on_free_ports(name, folder.path().join(name));
        let flags: Vec<_> = names.iter().map(|name| flags(name).unwrap()).collect();
        let spawn = |member: &MemberFlags| {
            let mut command = Command::new(program());
            command.args(member.server()).arg(initial_cluster(&flags));
            Process::spawn_logged(&mut command, &folder.path().join("log")).unwrap()
        };
        let members = flags.iter().map(spawn).collect();
        let client = Channel::tcp([format!("http://{}", flags[0].address())]).unwrap().client();
        for _ in 0..600 {
            if client.kv().range(RangeRequest::key("k")).await.is_ok() {
                return Self { members, client, _folder: folder };
            }
            sleep(Duration::from_millis(100)).await;
        }
        panic!("etcd does not serve");
    }
}

fn with_header<T>(message: T, header: Option<(&'static str, &str)>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some((name, value)) = header {
        request.metadata_mut().insert(name, value.parse().unwrap());
    }
    request
}

fn shown(status: Status) -> (Code, String) {
    (status.code(), status.message().to_owned())
}

async fn failed_put(client: &Client, header: Option<(&'static str, &str)>) -> (Code, String) {
    shown(client.kv().put(with_header(PutRequest::new("k", ""), header)).await.unwrap_err())
}

async fn injected(fault: &str, header: Option<(&'static str, &str)>) -> (Code, String) {
    let served = Served::start(&["--members=1"]);
    served.inject(&format!("on first put {fault}"));
    failed_put(&served.client(1), header).await
}

async fn watch(
    client: &Client,
    header: Option<(&'static str, &str)>,
) -> tonic::Streaming<WatchResponse> {
    let create = WatchCreateRequest { start_revision: 2, ..WatchCreateRequest::key("w") };
    let requests = iter([WatchRequest::from(create)]).chain(pending());
    let mut responses =
        client.watch().watch(with_header(requests, header)).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    responses
}

#[tokio::test]
#[ignore = "needs etcd 3.7.4; .ci/releases builds it and runs this test"]
async fn a_member_without_a_quorum() {
    let (mut etcd, leader) = (Etcd::start(&["a", "b", "c"]).await, Some(("hasleader", "true")));
    let mut real_watch = watch(&etcd.client, leader).await;
    etcd.members.truncate(1);
    let timeout = failed_put(&etcd.client, None).await;
    assert_eq!(injected("lose-reply", None).await, timeout);
    assert_eq!(injected("fail-call with timeout", None).await, timeout);

    let served = Served::start(&["--members=1"]);
    let mut own_watch = watch(&served.client(1), leader).await;
    served.inject("reset-watches");
    let real_end = shown(real_watch.message().await.unwrap_err());
    assert_eq!(shown(own_watch.message().await.unwrap_err()), real_end);
    let no_leader = failed_put(&etcd.client, leader).await;
    assert_eq!(injected("fail-call with no-leader", leader).await, no_leader);
}

#[tokio::test]
#[ignore = "needs etcd 3.7.4; .ci/releases builds it and runs this test"]
async fn alarms() {
    for (alarm, faults) in [
        (AlarmType::Nospace, &["no-space for 60m", "fail-call with no-space"][..]),
        (AlarmType::Corrupt, &["fail-call with corrupt"]),
    ] {
        let etcd = Etcd::start(&["a"]).await;
        let request = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: 1,
            alarm: alarm.into(),
        };
        etcd.client.maintenance().alarm(request).await.unwrap();
        for fault in faults {
            assert_eq!(injected(fault, None).await, failed_put(&etcd.client, None).await);
        }
    }
}

#[tokio::test]
#[ignore = "needs etcd 3.7.4; .ci/releases builds it and runs this test"]
async fn tokens() {
    let etcd = Etcd::start(&["a"]).await;
    let mut auth = etcd.client.auth();
    for user in ["root", "guest"] {
        auth.user_add(AuthUserAddRequest::new(user, "p")).await.unwrap();
    }
    auth.user_grant_role(AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() })
        .await
        .unwrap();
    auth.auth_enable(AuthEnableRequest {}).await.unwrap();
    let login = AuthenticateRequest { name: "guest".into(), password: "p".into() };
    let guest = auth.authenticate(login).await.unwrap().into_inner().token;
    for (error, token) in [("permission-denied", &*guest), ("invalid-token", "expired.1")] {
        let header = Some(("token", token));
        let own = injected(&format!("fail-call with {error}"), header).await;
        assert_eq!(own, failed_put(&etcd.client, header).await);
    }
}

#[tokio::test]
#[ignore = "needs etcd 3.7.4; .ci/releases builds it and runs this test"]
async fn a_compacted_watch_and_a_lost_lease() {
    let (etcd, served) = (Etcd::start(&["a"]).await, Served::start(&["--members=1"]));
    for _ in 0..2 {
        etcd.client.kv().put(PutRequest::new("k", "")).await.unwrap();
    }
    etcd.client.kv().compact(CompactionRequest { revision: 3, physical: true }).await.unwrap();
    served.inject("after first watch cancel-watches");
    served.inject("after first grant expire-lease");
    served.client(1).lease().lease_grant(LeaseGrantRequest { ttl: 600, id: 7 }).await.unwrap();
    let answers = async |client: &Client| {
        let mut cancel = watch(client, None).await.message().await.unwrap().unwrap();
        let revision = cancel.header.take().unwrap().revision;
        let renewals =
            client.lease().lease_keep_alive(iter([LeaseKeepAliveRequest { id: 7 }])).await;
        let renewal = renewals.unwrap().into_inner().message().await.unwrap().unwrap();
        (cancel, revision, renewal.id, renewal.ttl)
    };
    assert_eq!(answers(&served.client(1)).await, answers(&etcd.client).await);
}

/// Several errors need a race that no test can force on etcd.
#[tokio::test]
#[ignore = "needs etcd 3.7.4; .ci/releases builds it and runs this test"]
async fn etcd_contains_the_text_of_every_error() {
    let program = String::from_utf8_lossy(&fs::read(program()).unwrap()).into_owned();
    let served = Served::start(&["--members=1"]);
    for error in CallError::ALL.iter().map(|it| it.name()).chain(["deadline-exceeded"]) {
        served.inject(&format!("on first call fail-call with {error}"));
        let (mut kv, header) = (served.client(1).kv(), [("token", "t"), ("hasleader", "true")]);
        let header = Some(header[usize::from(error == "no-leader")]);
        let status = match error {
            "leader-changed" => kv.range(RangeRequest::key("k")).await.unwrap_err(),
            _ => kv.put(with_header(PutRequest::new("k", ""), header)).await.unwrap_err(),
        };
        assert!(program.contains(status.message()), "{error}: {status}");
    }
}
