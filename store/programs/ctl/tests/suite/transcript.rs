//! Tests that detcdctl prints the same text as etcdctl 3.6.14 for the same responses (C6 to C9). It has the output that
//! `golden.rs` cannot compare exactly, because its values vary or a healthy member never prints it.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_ctl::cli::Cli;
use detcd_ctl::command::{alarm, lease, member};
use detcd_ctl::print::{Answer, Health, Style};

/// The ids and the endpoint with which the transcript was recorded.
const CLUSTER: u64 = 14_841_639_068_965_178_418;
const MEMBER: u64 = 10_276_657_743_932_975_437;
const LEASE: i64 = 0x694d_a1fb_4be2_ad73;
const ENDPOINT: &str = "127.0.0.1:2379";

/// Formats `answer` as the command line `line` would.
fn printed(line: &str, answer: &Answer) -> String {
    let style = Style::new(&Cli::from_arguments(line.split(' ')).unwrap().global).unwrap();
    String::from_utf8(style.print(answer).unwrap()).unwrap()
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { cluster_id: CLUSTER, member_id: MEMBER, revision, raft_term: 2 })
}

fn time_to_live(keys: &[&'static str]) -> Answer {
    let (header, with_keys) = (header(27), !keys.is_empty());
    let keys = keys.iter().map(|key| (*key).into()).collect();
    let left = LeaseTimeToLiveResponse { header, id: LEASE, ttl: 599, granted_ttl: 600, keys };
    Answer::Report(lease::left(&left, with_keys))
}

fn leases() -> Answer {
    let leases = [0x694d_a1fb_4be2_ad3c, LEASE].map(|id| LeaseStatus { id }).to_vec();
    Answer::Report(lease::listed(&LeaseLeasesResponse { header: header(27), leases }))
}

fn added_learner() -> Answer {
    let at = |url: &str| Member { peer_ur_ls: vec![url.to_owned()], ..Member::default() };
    let own = Member { id: MEMBER, name: "default".to_owned(), ..at("http://localhost:2380") };
    let learner =
        Member { id: 0x9e02_adb3_cb79_b2c2, is_learner: true, ..at("http://localhost:9") };
    let members = vec![own, learner.clone()];
    let added = MemberAddResponse { header: header(0), member: Some(learner), members };
    Answer::Report(member::added("n1", &added))
}

fn health(nanos: u64) -> Answer {
    let took = Duration::from_nanos(nanos);
    Answer::Health(vec![Health { endpoint: ENDPOINT.to_owned(), took, error: None }])
}

fn status() -> Answer {
    let status = StatusResponse {
        header: header(25),
        version: "3.6.14".to_owned(),
        db_size: 24_576,
        leader: MEMBER,
        raft_index: 43,
        raft_term: 2,
        raft_applied_index: 43,
        db_size_in_use: 20_480,
        storage_version: "3.6.0".to_owned(),
        db_size_quota: 2_147_483_648,
        downgrade_info: Some(DowngradeInfo::default()),
        ..StatusResponse::default()
    };
    Answer::Status(vec![(ENDPOINT.to_owned(), status)])
}

#[test]
fn answers_are_printed_as_etcdctl_prints_them() {
    let cases = [
        ("lease timetolive 694da1fb4be2ad73 --keys", time_to_live(&["lk"])),
        ("lease timetolive 694da1fb4be2ad73 -w json", time_to_live(&[])),
        ("lease list", leases()),
        ("member add n1 --peer-urls=http://localhost:9 --learner", added_learner()),
        ("endpoint health -w json", health(4_282_650)),
        ("endpoint health -w table", health(4_394_518)),
        ("endpoint status", status()),
        ("endpoint status -w fields", status()),
        ("endpoint status -w json", status()),
        ("endpoint status -w table", status()),
    ];
    let found = cases.map(|(line, answer)| format!("$ etcdctl {line}\n{}", printed(line, &answer)));
    assert_eq!(found.join("\n"), include_str!("transcript.txt"));
}

#[test]
fn alarms_are_listed_by_member() {
    let alarms = vec![AlarmMember { member_id: MEMBER, alarm: AlarmType::Nospace.into() }];
    let answer = Answer::Report(alarm::report(&AlarmResponse { header: header(3), alarms }));
    assert_eq!(printed("alarm list", &answer), "memberID:10276657743932975437 alarm:NOSPACE \n");
    let expected = "{\"header\":{\"cluster_id\":14841639068965178418,\
                    \"member_id\":10276657743932975437,\"revision\":3,\"raft_term\":2},\
                    \"alarms\":[{\"memberID\":10276657743932975437,\"alarm\":1}]}\n";
    assert_eq!(printed("alarm list -w json", &answer), expected);
}
