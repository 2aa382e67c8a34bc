//! Tests `doctor`'s checks. Each case starts from the data of a healthy cluster and introduces one problem.

use std::time::Duration;

use detcd_api::etcdserverpb::{Member, ResponseHeader, StatusResponse};
use openraft_rt::Instant as _;

use super::certificates::Expiry;
use super::clocks::Offset;
use super::{CHECKS, Facts, Level};
use crate::duration::Moment;
use crate::metrics::Metrics;
use crate::survey::{MemberState, MemberView};

const DAY: f64 = 86_400.0;
const METRICS: &str = r#"
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 100
etcd_disk_backend_commit_duration_seconds_bucket{le="0.002"} 100
etcd_network_peer_round_trip_time_seconds_bucket{To="2",le="0.003"} 100
etcd_network_active_peers{Local="1",Remote="2"} 1
etcd_server_version{server_version="3.7.0"} 1
etcd_server_leader_changes_seen_total 1
process_start_time_seconds 0
process_open_fds 10
process_max_fds 1000
"#;

fn member(id: u64) -> MemberView {
    let status = StatusResponse {
        header: Some(ResponseHeader { member_id: id, ..Default::default() }),
        leader: 1,
        version: "3.7.0".into(),
        db_size_quota: 1_000_000_000,
        ..Default::default()
    };
    let (read, metrics) = (Ok(Duration::ZERO), Ok(Metrics(METRICS.to_owned())));
    let reading = Ok(MemberState { status, lag: 0, read, metrics, at: Moment::now() });
    MemberView { member: Member { id, name: format!("m{id}"), ..Member::default() }, reading }
}

fn first(facts: &mut Facts) -> &mut MemberState {
    facts.members[0].reading.as_mut().unwrap()
}

/// Applies `damage` to a healthy cluster's facts and runs all checks. Asserts that the findings other than `Ok` start
/// with the texts in `expected`, in order.
#[track_caller]
fn finds(expected: &[&str], damage: impl FnOnce(&mut Facts)) {
    let mut facts = Facts {
        now: 0.0,
        members: (1..=3).map(member).collect(),
        is_proxied: false,
        clocks: vec![("m1".into(), Ok(Offset { least: -9.0, most: 9.0 }))],
        certificates: vec![Expiry { source: "c".into(), end: Ok(31.0 * DAY) }],
    };
    damage(&mut facts);
    let all =
        CHECKS.iter().flat_map(|check| check(&facts).findings).filter(|it| it.level != Level::Ok);
    let all: Vec<_> = all.collect();
    let advice = serde_json::json!(all).to_string().to_lowercase();
    for step in ["remove", "force-new-cluster", "detcdctl compact", "delete", "empty data"] {
        assert!(!advice.contains(step), "{advice}");
    }
    let found: Vec<_> =
        all.iter().map(|it| format!("{:?} {}: {}", it.level, it.check, it.text)).collect();
    assert_eq!(found.len(), expected.len(), "{found:?}");
    assert!(found.iter().zip(expected).all(|(one, start)| one.starts_with(start)), "{found:?}");
}

#[test]
fn problems_of_consensus_are_found() {
    finds(&[], |_| ());
    finds(&["Fail members: m3", "Warn quorum: 2 of 3"], |it| {
        it.members[2].reading = Err("x".into())
    });
    finds(&["Warn quorum: 4 voters"], |it| it.members.push(member(4)));
    finds(&["Warn quorum: 9 voters"], |it| it.members.extend((4..=9).map(member)));
    finds(&["Warn leader: the members follow"], |it| first(it).status.leader = 2);
    finds(&["Fail leader: no voter"], |it| {
        first(it).status.is_learner = true;
        it.members.extend([4, 5].map(member));
        for seen in &mut it.members[1..] {
            seen.reading.as_mut().unwrap().status.leader = 0;
        }
    });
    finds(&["Warn lag: m1 is 1001"], |it| first(it).lag = 1001);
    finds(&["Warn versions: m1 runs 3.6.1"], |it| first(it).status.version = "3.6.1".into());
    let upgraded =
        "Warn versions: m1 runs 3.7.0 (detcd 0.4.0, commit abc), m2 runs 3.7.0 (detcd before";
    finds(&[upgraded], |it| {
        let metrics = first(it).metrics.as_mut().unwrap();
        metrics.0 += r#"detcd_build_info{commit="abc",version="0.4.0"} 1"#;
    });
}

#[test]
fn silence_is_not_mistaken_for_a_lost_member() {
    finds(&["Warn members: m2 is connected to the leader"], |it| {
        it.members[1].reading = Err("x".into())
    });
    finds(&["Skip members: a gRPC proxy", "Skip network"], |it| {
        it.members.truncate(1);
        it.is_proxied = true;
    });
    let cut_off =
        ["Fail members: m1", "Fail members: m2", "Fail members: m3", "Fail quorum: no quorum at"];
    finds(&cut_off, |it| {
        first(it).read = Err("x".into());
        it.members[1..].iter_mut().for_each(|seen| seen.reading = Err("x".into()));
    });
}

#[test]
fn a_mix_of_etcd_and_detcd_is_named() {
    finds(
        &["Fail programs: the cluster is mixed: etcd on m1; detcd on m2, m3", "Skip network"],
        |it| {
            first(it).metrics = Ok(Metrics(format!("{METRICS}etcd_server_go_version 1")));
        },
    );
}

#[test]
fn problems_of_storage_are_found() {
    finds(&["Fail alarms: CORRUPT on m2"], |it| {
        first(it).status.errors = vec!["memberID:2  alarm:CORRUPT ".into()]
    });
    finds(&["Warn quota: the database of m1"], |it| first(it).status.db_size = 200_000_000);
    finds(&["Warn quota: m1 uses 800 MB"], |it| {
        first(it).status.db_size = 800_000_000;
        first(it).status.db_size_in_use = 800_000_000;
    });
    finds(&[], |it| {
        first(it).status.db_size = 850_000_000;
        first(it).status.db_size_in_use = 700_000_000;
    });
    finds(&["Fail quota: m1 uses 950 MB"], |it| {
        first(it).status.db_size = 950_000_000;
        first(it).status.db_size_in_use = 950_000_000;
    });
    finds(&["Skip quota"], |it| first(it).status.db_size_quota = -1);
}

#[test]
fn problems_in_metrics_are_found() {
    for (from, to, expected) in [
        ("0.001", "0.1", "Warn log fsync: p99 on m1 is 99 ms"),
        ("process_max_fds", "other", "Skip files"),
        ("0.002", "0.3", "Warn db commit"),
        ("0.003", "0.2", "Warn network: p99"),
        ("\"2\"} 1", "\"2\"} 0", "Warn network: the leader m1 has no connection to m2"),
        ("seen_total 1", "seen_total 5", "Warn leader: m1 has seen 5"),
        ("open_fds 10", "open_fds 900", "Warn files: m1 uses 90 %"),
    ] {
        finds(&[expected], |it| first(it).metrics = Ok(Metrics(METRICS.replace(from, to))));
    }
}

#[test]
fn clock_skew_and_expiring_certificates_are_found() {
    let clock = |name: &str, least: f64| (name.to_owned(), Ok(Offset { least, most: least + 1.0 }));
    finds(&["Warn clocks: a is at least 1.6 s ahead of b"], |it| {
        it.clocks = vec![clock("a", 0.8), clock("b", -1.8)]
    });
    finds(&["Warn certificates: c: 29 days left"], |it| it.now = 2.0 * DAY);
    finds(&["Fail certificates: c: 1 day left"], |it| it.now = 30.0 * DAY);
    finds(&["Fail certificates: c: expired 2 days ago"], |it| it.now = 33.0 * DAY);
}
