//! Tests how long writes wait after the leader of a cluster with slow disks is killed.

use scenarios::run::{Options, simulate};
use scenarios::script::parse;

/// The limit is the 7.5 s that real processes of etcd 3.7.1 took with such disks. The seeds are fixed, because repeated
/// split votes can make any Raft cluster take longer.
#[test]
fn with_fsyncs_of_350_ms_writes_resume_sooner_than_in_etcd() {
    let script = "# A slow failover.\nmembers 3\nfsync 350ms\nclients 2\nwatchers 1\nduration 16s\n\
                  at 8s kill leader\nat 8s check serves within 7500ms";
    let plan = parse("slow-failover", script).unwrap_or_else(|error| panic!("{error}"));
    for seed in 0..10 {
        let ran = simulate(&plan, seed, &Options::default());
        assert_eq!((ran.counts.crashes, ran.findings), (1, Vec::new()), "seed {seed}");
    }
}

#[test]
fn a_fast_and_a_slow_member_do_not_keep_splitting_the_vote() {
    let plan = parse("slow-member", include_str!("../../scripts/one-slow-member.txt")).unwrap();
    assert_eq!(simulate(&plan, 1_075_750_867_401, &Options::default()).findings, []);
}

/// The slow member commits each entry by itself, so its write waits for those that the others have acknowledged.
#[test]
fn a_slow_member_with_little_room_for_pending_changes_counts_as_serving() {
    let script = "# A slow member.\nmembers 3\nsnapshot-count 500\nelection-timeout 3500ms\nfsync 350ms\n\
                  slow-members 2\npending-bytes 500\nclients 0\nwatchers 0\nkeys 1\nduration 100ms";
    let plan = parse("slow-commits", script).unwrap();
    assert_eq!(simulate(&plan, 613_949_849_865, &Options::default()).findings, []);
}
