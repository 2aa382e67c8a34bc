//! Replays recorded requests through the JSON gateway, and compares the responses with etcd's field by field. The
//! gateway calls the gRPC services, so this tests both.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use detcd_runtime::Network;
use detcd_runtime::tokio::{TcpNetwork, TokioRuntime};
use openraft_rt::{AsyncRuntime, Instant};
use serde_json::{Value as Json, json};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::member::Channel;
use crate::{http_json, member};

#[tokio::test]
async fn ranges_are_answered_as_by_etcd() {
    assert_eq!(replay(include_str!("golden/kv_range.jsonl")).await, 72);
}

#[tokio::test]
async fn puts_and_deletions_are_answered_as_by_etcd() {
    assert_eq!(replay(include_str!("golden/kv_put_delete.jsonl")).await, 29);
}

#[tokio::test]
async fn transactions_are_answered_as_by_etcd() {
    assert_eq!(replay(include_str!("golden/txn.jsonl")).await, 120);
}

#[tokio::test]
async fn compactions_are_answered_as_by_etcd() {
    assert_eq!(replay(include_str!("golden/compaction.jsonl")).await, 48);
}

#[tokio::test]
async fn hashes_of_the_key_space_are_those_of_etcd() {
    assert_eq!(replay(include_str!("golden/hashkv.jsonl")).await, 60);
}

#[tokio::test]
async fn cluster_and_maintenance_are_answered_as_by_etcd() {
    // Replays etcd's recorded answers to `Cluster` and `Maintenance` calls (R13 to R25, G62, G65, G67, G70, G71, G77
    // and G78).
    let recording = include_str!("golden/cluster_maintenance.jsonl");
    // One recorded request adds a learner, which the member then dials. Replace the learner's address with a port that
    // this test owns.
    let learner = TcpNetwork.listen("127.0.0.1:0").await.unwrap();
    let address = format!("\"http://{}\"", learner.local_address());
    assert_eq!(replay(&recording.replace("\"http://localhost:9\"", &address)).await, 28);
}

#[tokio::test]
async fn watches_and_writes_between_them_are_answered_as_by_etcd() {
    assert_eq!(replay(include_str!("golden/watch.jsonl")).await, 28);
}

#[tokio::test]
async fn users_roles_and_permissions_are_answered_as_by_etcd() {
    assert_eq!(replay(include_str!("golden/auth.jsonl")).await, 88);
}

#[tokio::test]
async fn leases_are_answered_as_by_etcd() {
    assert_eq!(replay(include_str!("golden/lease.jsonl")).await, 23);
}

#[tokio::test]
async fn locks_and_elections_are_answered_as_by_etcd() {
    assert_eq!(replay(include_str!("golden/lock_election.jsonl")).await, 18);
}

/// Sends the requests of a recording, and compares the responses with the recorded ones. Returns the number of
/// requests.
async fn replay(lines: &str) -> usize {
    let started = member::start().await;
    let member = started.answers();
    knows_its_version(&member).await;
    let mut token: Option<String> = None;
    let mut listed = false;
    let begin = <TokioRuntime as AsyncRuntime>::Instant::now();
    for (number, line) in lines.lines().enumerate() {
        let mut line: Json = serde_json::from_str(line).unwrap();
        let path = line["path"].as_str().unwrap().to_owned();
        let waits = std::mem::replace(&mut listed, path == "/v3/kv/lease/leases");
        let request = spell_out(&line["request"]);
        let mut response = line["response"].take();
        mask_learner(&mut response);
        mask_file(&mut response);
        // Where the recording has status 401, the request was sent with an invalid token.
        let wrong = (line["status"] == 401).then_some("wrong.1");
        let caller = Caller { member: &member, token: wrong.or(token.as_deref()) };
        match path.as_str() {
            "/v3/watch" => {
                watch(&caller, &request, &response).await;
                continue;
            }
            "/v3/lease/keepalive" | "/v3/election/observe" => {
                stream(&caller, &path, &request, &response).await;
                continue;
            }
            _ => {}
        }
        let (mut status, mut answer) = send(&caller, &path, &request).await;
        // Some of etcd's responses were recorded just after leases had expired. For those requests, retry until the
        // leases and their keys have expired on this member too.
        let lists = path == "/v3/lease/leases";
        let stays = |answer: &Json| {
            waits && answer.get("kvs").is_some() || lists && answer["leases"] != response["leases"]
        };
        for _ in 0..WAITS_MAX {
            if status != 200 || !stays(&answer) {
                break;
            }
            TokioRuntime::sleep(WAIT).await;
            (status, answer) = send(&caller, &path, &request).await;
        }
        mask_learner(&mut answer);
        mask_file(&mut answer);
        allow_for_delay(&mut answer, &response, begin.elapsed());
        if let Some(given) = answer.get_mut("token") {
            token = given.as_str().map(str::to_owned);
            *given = "(token)".into();
        }
        let at = format!("line {}: {line}", number + 1);
        assert_same(&answer, &response, &at);
        assert_eq!(line["status"], status, "{at}");
    }
    lines.lines().count()
}

/// Waits until the leader has set the cluster version, which etcd had done before it was recorded. This must happen
/// before the replay: one request adds a member that never starts, and the leader cannot choose a cluster version
/// without knowing that member's version.
async fn knows_its_version(member: &Channel) {
    let caller = Caller { member, token: None };
    let request = json!({ "action": "VALIDATE", "version": "3.9" });
    for _ in 0..WAITS_MAX {
        let (status, answer) = send(&caller, "/v3/maintenance/downgrade", &request).await;
        assert_ne!(status, 200, "there is no such version");
        if !answer["message"].to_string().contains("cluster version not found") {
            return;
        }
        TokioRuntime::sleep(WAIT).await;
    }
    panic!("the cluster version was never set");
}

const WAIT: Duration = Duration::from_millis(100);
const WAITS_MAX: usize = 200;

struct Caller<'a> {
    member: &'a Channel,
    token: Option<&'a str>,
}

/// Returns the HTTP status and the response.
async fn send(caller: &Caller<'_>, path: &str, request: &Json) -> (u16, Json) {
    let answer = http_json::post(caller.member, path, caller.token, request.to_string()).await;
    let status = answer.status.as_u16();
    (status, http_json::without_old_error(answer.json().await))
}

/// Accepts a lease's remaining time if it is shorter than the recorded one by at most the duration of the replay.
fn allow_for_delay(answer: &mut Json, recorded: &Json, elapsed: Duration) {
    let remaining = |json: &Json| json.get("grantedTTL").and(json["TTL"].as_str()?.parse().ok());
    if let (Some::<u64>(left), Some(recorded_left)) = (remaining(answer), remaining(recorded))
        && (left..=left + elapsed.as_secs()).contains(&recorded_left)
    {
        answer["TTL"] = recorded["TTL"].clone();
    }
}

/// Masks the ids of learners, because they depend on the time when the learner was added. Members are listed by id, so
/// the list is sorted again.
fn mask_learner(answer: &mut Json) {
    let mask = |member: &mut Json| {
        if member["isLearner"] == true {
            member["ID"] = "(learner)".into();
        }
    };
    if let Some(member) = answer.get_mut("member") {
        mask(member);
    }
    if let Some(members) = answer.get_mut("members").and_then(Json::as_array_mut) {
        members.iter_mut().for_each(mask);
        members.sort_by_key(|member| member["ID"].to_string());
    }
}

/// Masks the hash of the database file, because it differs between runs.
fn mask_file(answer: &mut Json) {
    // Mask only the result of `Hash`. A `HashKV` response, recognized by its revision fields, must have etcd's hash.
    if answer.get("hash_revision").is_none()
        && answer.get("compact_revision").is_none()
        && let Some(hash) = answer.get_mut("hash")
    {
        *hash = if hash.is_number() { "(hash)" } else { "none" }.into();
    }
}

/// Compares the stream's first messages with those that etcd sent during one second of recording. A keep-alive stream
/// must then end, because only one request was sent.
async fn stream(caller: &Caller<'_>, path: &str, request: &Json, response: &Json) {
    let mut answer = http_json::post(caller.member, path, caller.token, request.to_string()).await;
    for expected in response.as_array().into_iter().flatten() {
        let message = answer.line().await.unwrap();
        assert_same(&message["result"], &expected["result"], &request.to_string());
    }
    if path == "/v3/lease/keepalive" {
        assert_eq!(answer.line().await, None, "{request}: one answer too many");
    }
}

/// Sends one watch request and compares the responses with etcd's. To detect surplus responses, then creates a probe
/// watcher, whose `created` response must come next.
async fn watch(caller: &Caller<'_>, request: &Json, response: &Json) {
    let (requests, received) = mpsc::channel(2);
    requests.send(request.to_string()).await.unwrap();
    let probe = json!({ "create_request": { "key": "YQ==", "watch_id": 77 } });
    let expected = response.as_array();
    if expected.is_none() {
        // etcd sent no response to this request, so the recording has a note instead of a list. Send the probe now: the
        // gateway withholds its response headers until the first message, so `post` would hang without it.
        requests.send(probe.to_string()).await.unwrap();
    }
    let body = http_json::parts(ReceiverStream::new(received));
    let mut answer = http_json::post(caller.member, "/v3/watch", caller.token, body).await;
    for expected in expected.into_iter().flatten() {
        let message = answer.line().await.unwrap();
        assert_same(&message["result"], &expected["result"], &request.to_string());
    }
    if expected.is_some() {
        requests.send(probe.to_string()).await.unwrap();
    }
    let created = &answer.line().await.unwrap()["result"];
    assert_eq!(created["watch_id"], "77", "{request}: one answer too many");
    assert_eq!(created["created"], true, "{request}: {created}");
}

/// Expands the placeholders that the recording uses for very long requests.
fn spell_out(request: &Json) -> Json {
    let put = |n: usize| json!({ "request_put": { "key": base64(&format!("k{n}")) } });
    let puts = |count| json!({ "success": (0..count).map(put).collect::<Json>() });
    match request.as_str() {
        None if request["value"] == "(base64 of 1600000 times x)" => {
            json!({ "key": request["key"], "value": base64(&"x".repeat(1_600_000)) })
        }
        None => request.clone(),
        Some("success: 128 puts of k0..k127") => puts(128),
        Some("success: 129 puts of k0..k128") => puts(129),
        Some("129 compares") => json!({ "compare": vec![json!({ "key": "YQ==" }); 129] }),
        Some("failure: 129 ranges") => {
            json!({ "failure": vec![json!({ "request_range": { "key": "YQ==" } }); 129] })
        }
        Some(other) => panic!("unknown placeholder {other:?}"),
    }
}

fn base64(text: &str) -> String {
    STANDARD.encode(text)
}

/// Asserts that a response equals etcd's, ignoring the value of `raft_term`. Where the recording has a placeholder for
/// a long list, only the length is compared.
fn assert_same(answer: &Json, expected: &Json, at: &str) {
    let mut answer = answer.clone();
    let mut expected = expected.clone();
    if let Some(term) = expected.pointer_mut("/header/raft_term") {
        let term = std::mem::take(term);
        assert!(term.is_string(), "{at}");
        let own = answer.pointer_mut("/header/raft_term").map(std::mem::take);
        assert!(own.is_some_and(|own| own.is_string()), "{at}: no term in {answer}");
    }
    // These fields of a `Status` response differ between etcd and detcd, so only check that they are present.
    if expected.get("dbSize").is_some() {
        for varies in ["dbSize", "dbSizeInUse", "raftIndex", "raftAppliedIndex", "raftTerm"] {
            assert!(answer[varies].take().is_string(), "{at}: no {varies} in {answer}");
            expected[varies].take();
        }
    }
    if expected["responses"] == "128 of them" {
        assert_eq!(answer["responses"].as_array().map(Vec::len), Some(128), "{at}");
        expected["responses"] = answer["responses"].clone();
    }
    assert_eq!(answer, expected, "{at}");
}
