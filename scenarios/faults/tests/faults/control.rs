//! The control API, and the faults of calls.

use detcd_api::etcdserverpb::{PutRequest, WatchCreateRequest, WatchRequest};
use serde_json::json;

use crate::served::{Served, http};

#[test]
fn faults_hit_the_json_gateway() {
    let served = Served::start(&["--members=1"]);
    let put = |key: &str| served.post("kv/put", &json!({ "key": key }));
    served.inject("on second put below a lose-reply");
    served.inject("on first put below c fail-call with too-many-requests");
    // The keys are a, b, aa and c.
    assert_eq!([put("YQ==").0, put("Yg==").0], [200, 200]);
    assert_eq!(put("YWE=").1["message"], "etcdserver: request timed out");
    assert_eq!(put("Yw==").1["message"], "etcdserver: too many requests");
    assert!(served.holds("key aa exists") && served.holds("key c is-missing"));
    served.inject("on first put fail-call with deadline-exceeded");
    assert_eq!(put("Yw==").1["code"], tonic::Code::DeadlineExceeded as i32);
    assert_eq!(put("Yw==").0, 200);
    assert!(!served.holds("key c is-missing"));
}

#[test]
fn an_expired_token_is_refused() {
    let served = Served::start(&["--members=1", "--auth"]);
    let login = json!({ "name": "root", "password": served.variables["ETCD_PASSWORD"] });
    let (_, answer) = served.post("auth/authenticate", &login);
    let header = format!("Authorization: {}", answer["token"].as_str().unwrap());
    let put = || http(served.endpoint(1), "POST /v3/kv/put", &header, r#"{"key":"YQ=="}"#);
    assert_eq!(put().0, 200);
    served.inject("expire-tokens");
    assert_eq!(put().1["message"], "etcdserver: invalid auth token");
}

#[tokio::test]
async fn a_cancelled_watch_names_a_real_compaction() {
    let served = Served::start(&["--members=1"]);
    let client = served.client(1);
    client.kv().put(PutRequest::new("other", "")).await.unwrap();
    served.inject("after first watch cancel-watches");
    // The fault cancels the first watch, and the member itself cancels the second.
    for _ in 0..2 {
        let create = WatchCreateRequest { start_revision: 3, ..WatchCreateRequest::key("k") };
        let mut stream = client
            .watch()
            .watch(tokio_stream::iter([WatchRequest::from(create)]))
            .await
            .unwrap()
            .into_inner();
        assert!(stream.message().await.unwrap().unwrap().created);
        let last = stream.message().await.unwrap().unwrap();
        assert_eq!((last.canceled, last.compact_revision, &*last.cancel_reason), (true, 4, ""));
    }
    assert_eq!(served.control("GET /v1/status", "").1["findings"][0]["checker"], "lost-watch");
}

#[test]
fn invalid_requests_name_their_error() {
    let served = Served::start(&["--members=1"]);
    for (route, body, status, error) in [
        ("POST /v1/faults", "kill 1", 400, "invalid JSON"),
        ("POST /v1/faults", r#"{"fault":"heal"}"#, 400, "expected `step`"),
        ("POST /v1/faults", r#"{"step":"expire-leese"}"#, 400, "did you mean `expire-lease`?"),
        ("POST /v1/faults", r#"{"step":"kill 2"}"#, 400, "no member 2 of 1"),
        ("POST /v1/faults", r#"{"step":"kill 1\nheal"}"#, 400, "control character"),
        ("POST /v1/faults", r#"{"step":"on 0th put heal"}"#, 400, "found `0th`"),
        ("POST /v1/faults", r#"{"step":"expire-lease id 7"}"#, 409, "no such lease"),
        ("POST /v1/faults", r#"{"step":"restore-snapshot"}"#, 409, "no `save-snapshot`"),
        ("POST /v1/wait", r#"{"condition":"key k exists","timeout":"99m"}"#, 400, "more than"),
        ("POST /v1/wait", r#"{"condition":"count / = 1","timeout":"1ms"}"#, 409, "count is 0"),
        ("GET /v1/faults", "", 405, "use POST"),
        ("GET /", "", 404, "use POST"),
    ] {
        let answer = served.control(route, body);
        assert!(
            answer.0 == status && answer.1["error"].as_str().unwrap().contains(error),
            "{body}: {answer:?}"
        );
    }
    for headers in ["Host: page.example", "Host: localhost\r\nOrigin: http://page.example"] {
        assert_eq!(
            http(&served.variables["DETCD_FAULTS_URL"], "GET /v1/status", headers, "").0,
            403
        );
    }
    assert_eq!(served.control("GET /v1/status", "").1["leader"], 1);
}

#[test]
fn every_step_of_the_manual_is_valid() {
    let served = Served::start(&[]);
    let page = include_str!("../../../../docs/reference/client-faults.md");
    let is_step = |text: &&str| ["at ", "on ", "after "].iter().any(|it| text.starts_with(it));
    let examples =
        page.lines().filter_map(|row| Some(row.strip_suffix("` |")?.rsplit_once('`')?.1));
    let steps: Vec<&str> = examples.filter(is_step).collect();
    assert!(steps.len() > 20, "{steps:?}");
    steps.into_iter().for_each(|step| served.inject(step));
}

#[test]
fn a_cluster_can_end_with_its_input() {
    let mut command = std::process::Command::new(crate::PROGRAM);
    let output = command.args(["serve", "--members=1", "--until-eof"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
