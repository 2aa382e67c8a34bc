//! Tests the JSON gateway with `curl`, like the examples in etcd's documentation.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use clients::daemon::Member;
use clients::foreign::cluster;

/// A command for a POST request to `path`.
fn curl(member: &Member, path: &str, body: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--no-buffer", "--noproxy", "*", "--max-time", "60", "-X", "POST"]);
    curl.args(["-d", body, &format!("{}{path}", member.client_url())]);
    curl
}

/// Returns the response without whitespace, which varies between releases of etcd.
fn post(member: &Member, path: &str, body: &str) -> String {
    let output = curl(member, path, body).output().expect("curl is installed");
    assert!(output.status.success(), "{path} {body}: {output:?}");
    String::from_utf8_lossy(&output.stdout).split_whitespace().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_documented_requests_have_the_documented_responses() {
    let (cluster, _) = cluster(1).await;
    let [member] = cluster.members.as_slice() else { panic!("one member was asked for") };

    let mut watching = curl(member, "/v3/watch", r#"{"create_request": {"key":"Zm9v"} }"#);
    let mut watching = watching.stdout(Stdio::piped()).spawn().expect("curl is installed");
    let mut lines = BufReader::new(watching.stdout.take().expect("stdout is piped")).lines();
    let mut line = || lines.next().expect("the watch goes on").expect("curl prints text");
    assert!(line().ends_with(r#""created":true}}"#));

    let put = post(member, "/v3/kv/put", r#"{"key": "Zm9v", "value": "YmFy"}"#);
    assert!(put.contains(r#""revision":"2""#), "{put}");
    let row =
        r#"{"key":"Zm9v","create_revision":"2","mod_revision":"2","version":"1","value":"YmFy"}"#;
    let range = post(member, "/v3/kv/range", r#"{"key": "Zm9v", "range_end": "Zm9w"}"#);
    assert!(range.ends_with(&format!(r#""kvs":[{row}],"count":"1"}}"#)), "{range}");
    let event = line();
    assert!(event.ends_with(&format!(r#""events":[{{"kv":{row}}}]}}}}"#)), "{event}");
    watching.kill().expect("a child can be killed");
    watching.wait().expect("a child can be waited for");

    let txn = post(
        member,
        "/v3/kv/txn",
        r#"{"compare":[{"target":"CREATE","key":"Zm9v","createRevision":"2"}],"success":[{"requestPut":{"key":"Zm9v","value":"YmFy"}}]}"#,
    );
    let expected =
        r#""succeeded":true,"responses":[{"response_put":{"header":{"revision":"3"}}}]}"#;
    assert!(txn.ends_with(expected), "{txn}");
}
