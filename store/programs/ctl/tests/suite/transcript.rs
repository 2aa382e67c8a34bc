//! Tests that detcdctl prints the same text as etcdctl 3.6.14 for the same responses. `golden.rs` runs these commands
//! too, but must ignore values that vary, such as terms and times. In `transcript.txt`, `<` marks lines of stdin.
//!
//! Formats: JSON (C6, C7), fields (C8) and tables (C9). Commands: `get`, `put` and `del` (C13, C14, C15), `txn` (C16),
//! members and endpoints (C28, C29, C30).

use std::time::Duration;

use detcd_api::etcdserverpb::{
    DeleteRangeResponse, MemberListResponse, PutResponse, RangeResponse, ResponseHeader,
    ResponseOp, TxnResponse, response_op,
};
use detcd_api::mvccpb::KeyValue;
use detcd_ctl::cli::{Cli, Command};
use detcd_ctl::failure::Failure;
use detcd_ctl::print::{Answer, Health, Style};

use crate::recorded::{self, ENDPOINT, header};

/// Formats `answer` as the command line `arguments` would.
fn printed(arguments: &str, answer: &Answer) -> String {
    let style = Style::new(&cli(arguments).unwrap().global).unwrap();
    String::from_utf8(style.print(answer).unwrap()).unwrap()
}

fn cli(arguments: &str) -> Result<Cli, Failure> {
    Cli::from_arguments(arguments.split(' ').map(str::to_owned))
}

fn nested(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

fn pair(key: &'static str, value: &'static str, revision: i64) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: value.into(),
        create_revision: revision,
        mod_revision: revision,
        version: 1,
        lease: 0,
    }
}

fn put_at(revision: i64) -> Answer {
    Answer::Put(PutResponse { header: header(revision), prev_kv: None })
}

fn range_at(revision: i64) -> Answer {
    let kvs = vec![pair("w", "v", revision)];
    Answer::Range(RangeResponse { header: header(revision), kvs, more: false, count: 1 })
}

fn del_at(revision: i64) -> Answer {
    Answer::Del(DeleteRangeResponse { header: header(revision), deleted: 1, prev_kvs: vec![] })
}

fn txn() -> Answer {
    let put = PutResponse { header: nested(25), prev_kv: None };
    let kvs = vec![pair("t", "1", 25)];
    let range = RangeResponse { header: nested(25), kvs, more: false, count: 1 };
    let responses =
        [response_op::Response::ResponsePut(put), response_op::Response::ResponseRange(range)];
    let responses = responses.map(|response| ResponseOp { response: Some(response) }).into();
    Answer::Txn(TxnResponse { header: header(25), succeeded: true, responses })
}

fn members() -> Answer {
    Answer::Members(MemberListResponse { header: header(0), members: vec![recorded::own()] })
}

fn health(nanos: u64) -> Answer {
    let took = Duration::from_nanos(nanos);
    Answer::Health(vec![Health { endpoint: ENDPOINT.to_owned(), took, error: None }])
}

fn status() -> Answer {
    Answer::Status(vec![(ENDPOINT.to_owned(), recorded::status())])
}

#[test]
fn answers_are_printed_as_etcdctl_prints_them() {
    let transcript = recorded::transcript(include_str!("transcript.txt"));
    let cases = [
        ("put w v -w json", put_at(13)),
        ("get w -w json", range_at(13)),
        ("del w -w json", del_at(14)),
        ("put w v -w fields", put_at(15)),
        ("get w -w fields", range_at(15)),
        ("del w -w fields", del_at(16)),
        ("txn -w json", txn()),
        ("member list -w json", members()),
        ("endpoint health -w json", health(4_282_650)),
        ("endpoint health -w table", health(4_394_518)),
        ("endpoint status", status()),
        ("endpoint status -w table", status()),
        ("endpoint status -w json", status()),
    ];
    for (arguments, answer) in cases {
        let expected = &transcript[arguments];
        assert_eq!(&printed(arguments, &answer), expected, "detcdctl {arguments}");
    }
}

/// Flags may come before or after the command, and boolean flags accept `=true` and `=false` (C1).
#[test]
fn flags_work_in_any_position_and_booleans_accept_values() {
    let one = cli("--endpoints=a:1,b:2 get /var/ --keys-only=true --prefix=false").unwrap();
    let other = cli("get --keys-only /var/ --endpoints a:1,b:2").unwrap();
    assert_eq!(one, other);
    assert_eq!(one.global.endpoints, ["a:1", "b:2"]);
    let Command::Put(put) = cli("put -- -dash v").unwrap().command else { panic!("not a put") };
    assert_eq!(put.arguments, ["-dash", "v"]);
    let before = cli("--consistency s -w json --prefix get /var/ --limit -1 -w fields").unwrap();
    assert_eq!(before, cli("get /var/ --prefix --limit=-1 --consistency=s -w fields").unwrap());
}

#[test]
fn unknown_commands_and_flags_are_reported() {
    let unknown = cli("nonsense").unwrap_err();
    assert_eq!(
        unknown.text.unwrap(),
        "unknown command \"nonsense\" for \"detcdctl\"\nRun 'detcdctl --help' for usage."
    );
    let former = cli("ls /").unwrap_err().text.unwrap();
    assert_eq!(former, "unknown command \"ls\" for \"detcdctl\"; use get --prefix --keys-only");
    let flag = cli("get --nonsense x").unwrap_err();
    assert_eq!((flag.text.as_deref(), flag.code), (Some("unknown flag: --nonsense"), 1));
}
