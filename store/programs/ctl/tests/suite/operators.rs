//! Tests that administrative commands print the same text as etcdctl 3.6.14 for the same responses.
//! `operators.txt` contains the expected text in the notation of `transcript.rs`.
//!
//! Formats: JSON (C6, C7), fields (C8) and tables (C9). Commands: leases (C19 to C23), members (C24, C28), endpoints
//! (C30, C31), alarms (C32) and `role revoke-permission` (C45).

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::*;
use detcd_ctl::cli::{Cli, Command, Lease, Member, Role};
use detcd_ctl::command::{alarm, endpoint, lease, member, role};
use detcd_ctl::print::{Answer, Report, Style};

use crate::recorded::{self, ENDPOINT, MEMBER, header, own, status};

const LEASE: i64 = 7_587_899_047_871_163_763;

/// The expected output by command.
fn transcript() -> BTreeMap<String, String> {
    recorded::transcript(include_str!("operators.txt"))
}

fn cli(arguments: &str) -> Cli {
    Cli::from_arguments(arguments.split(' ').map(str::to_owned)).unwrap()
}

fn left(ttl: i64, keys: &[&'static str]) -> LeaseTimeToLiveResponse {
    LeaseTimeToLiveResponse {
        header: header(27),
        id: LEASE,
        ttl,
        granted_ttl: 600,
        keys: keys.iter().map(|key| (*key).into()).collect(),
    }
}

fn granted() -> Report {
    let (header, id) = (header(25), 0x694d_a1fb_4be2_ad3c);
    lease::granted(&LeaseGrantResponse { header, id, ttl: 600, error: String::new() })
}

fn listed() -> Report {
    let leases = [0x694d_a1fb_4be2_ad3c, LEASE].map(|id| LeaseStatus { id }).to_vec();
    lease::listed(&LeaseLeasesResponse { header: header(27), leases })
}

fn learner() -> MemberAddResponse {
    let learner = detcd_api::etcdserverpb::Member {
        id: 0x9e02_adb3_cb79_b2c2,
        peer_ur_ls: vec!["http://localhost:9".to_owned()],
        is_learner: true,
        ..Default::default()
    };
    let members = vec![own(), learner.clone()];
    MemberAddResponse { header: header(0), member: Some(learner), members }
}

#[test]
fn answers_are_printed_as_etcdctl_prints_them() {
    let kept = LeaseKeepAliveResponse { header: header(27), id: LEASE, ttl: 600 };
    let hash = HashKvResponse {
        header: header(25),
        hash: 3_307_807_785,
        compact_revision: 3,
        hash_revision: 25,
    };
    let hashes = endpoint::hashes(&[(ENDPOINT.to_owned(), hash)]);
    let list = MemberListResponse { header: header(0), members: vec![own()] };
    let id = format!("{LEASE:x}");
    let cases = [
        ("lease grant 600".to_owned(), Answer::Report(granted())),
        (
            format!("lease timetolive {id} --keys"),
            Answer::Report(lease::left(&left(599, &["lk"]), true)),
        ),
        (
            format!("lease timetolive {id} -w json"),
            Answer::Report(lease::left(&left(599, &[]), false)),
        ),
        (format!("lease keep-alive --once {id}"), Answer::Report(lease::kept(&kept))),
        ("lease list".to_owned(), Answer::Report(listed())),
        (
            format!("lease revoke {id}"),
            Answer::Report(lease::revoked(LEASE, &LeaseRevokeResponse { header: header(28) })),
        ),
        (
            "member add n1 --peer-urls=http://localhost:9 --learner".to_owned(),
            Answer::Report(member::added("n1", &learner())),
        ),
        ("member list -w fields".to_owned(), Answer::Members(list)),
        (
            "endpoint status -w fields".to_owned(),
            Answer::Status(vec![(ENDPOINT.to_owned(), status())]),
        ),
        ("endpoint hashkv -w table".to_owned(), Answer::Report(hashes)),
    ];
    let transcript = transcript();
    for (arguments, answer) in cases {
        let style = Style::new(&cli(&arguments).global).unwrap();
        let printed = String::from_utf8(style.print(&answer).unwrap()).unwrap();
        let expected = transcript[&arguments].trim_end_matches('\n');
        assert_eq!(printed.trim_end_matches('\n'), expected, "detcdctl {arguments}");
    }
}

#[test]
fn revoke_permission_prints_etcdctls_messages() {
    let told = |arguments: &str| {
        let Command::Role(Role::RevokePermission(given)) = cli(arguments).command else {
            panic!("parsed as the wrong command")
        };
        let (name, range) = role::revoke_request(&given).unwrap();
        role::revoked(&name, &range)
    };
    let line = "role revoke-permission r a c";
    assert_eq!(told(line) + "\n", transcript()[line]);
    assert_eq!(told("role revoke-permission r a"), "Permission of key a is revoked from role r");
    assert_eq!(
        told("role revoke-permission r a --from-key"),
        "Permission of range [a, <open ended> is revoked from role r"
    );
}

#[test]
fn alarms_are_listed_by_member() {
    let alarms = vec![AlarmMember { member_id: MEMBER, alarm: AlarmType::Nospace.into() }];
    let report = alarm::report(&AlarmResponse { header: header(3), alarms });
    let style = |arguments| Style::new(&cli(arguments).global).unwrap();
    let simple = style("alarm list").print(&Answer::Report(report.clone())).unwrap();
    assert_eq!(simple, b"memberID:10276657743932975437 alarm:NOSPACE \n");
    let json = style("alarm list -w json").print(&Answer::Report(report)).unwrap();
    let expected = "{\"header\":{\"cluster_id\":14841639068965178418,\
                    \"member_id\":10276657743932975437,\"revision\":3,\"raft_term\":2},\
                    \"alarms\":[{\"memberID\":10276657743932975437,\"alarm\":1}]}\n";
    assert_eq!(String::from_utf8(json).unwrap(), expected);
}

/// Covers abbreviated commands (C4), and boolean flags with an explicit value, such as
/// `--learner=true`.
#[test]
fn commands_may_be_shortened() {
    assert_eq!(cli("mem list"), cli("member list"));
    assert_eq!(cli("compact 3"), cli("compaction 3"));
    let Command::Member(Member::Add(add)) =
        cli("member add n --peer-urls=a,b --learner=true").command
    else {
        panic!("parsed as the wrong command")
    };
    assert_eq!((add.peer_urls.len(), add.learner), (2, true));
    let Command::Lease(Lease::KeepAlive(keep)) = cli("lease keep-alive --once=false 1").command
    else {
        panic!("parsed as the wrong command")
    };
    assert!(!keep.once);
    // Here, `f` is a key prefix, not the short form of `false`.
    let Command::MakeMirror(mirror) = cli("make-mirror --prefix=f a:1").command else {
        panic!("parsed as the wrong command")
    };
    assert_eq!(mirror.prefix, "f");
    assert_eq!(cli("check perf --prefix=f"), cli("check perf --prefix f"));
}
