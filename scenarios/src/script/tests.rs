use std::time::Duration;

use sim::disk::Call;

use super::parse;
use crate::plan::{Counter, Mix, Plan};
use crate::step::{Action, Degradation, LinkEnd, LinkFault, MachineFault, Split, Who};

fn plan(text: &str) -> Plan {
    parse("test", &format!("# A test.\n{text}")).unwrap_or_else(|error| panic!("{error}"))
}

fn actions(text: &str) -> Vec<Action> {
    plan(text).steps.into_iter().map(|step| step.action).collect()
}

fn refusal(text: &str) -> String {
    let parsed = parse("test", &format!("# A test.\n{text}"));
    parsed.expect_err("the script is refused").to_string()
}

fn assert_refused(cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        assert_eq!(refusal(text), *expected);
    }
}

#[test]
fn settings_are_read() {
    let plan =
        plan("members 5\nsnapshot-count 9\nworkload reads\nclients 7\npace 5ms\nduration 1m");
    assert_eq!(plan.about, "A test.");
    assert_eq!(plan.cluster.members, 5);
    assert_eq!(plan.cluster.snapshot_count, 9);
    assert_eq!(plan.workload.mix, Mix::READS);
    assert_eq!(plan.workload.clients, 7);
    assert_eq!(plan.workload.pace, Duration::from_millis(5));
    assert_eq!(plan.duration, Duration::from_secs(60));
}

#[test]
fn a_mix_names_its_weights() {
    let mix = plan("mix put 3 compact 1").workload.mix;
    assert_eq!((mix.put, mix.compact, mix.range), (3, 1, 0));
}

#[test]
fn members_are_chosen_in_several_ways() {
    let text = "at 1s kill leader\nat 1s kill 2\nat 1s remember follower as old\nat 1s restart old";
    let expected = vec![
        Action::Machine(Who::Leader, MachineFault::Kill),
        Action::Machine(Who::Member(2), MachineFault::Kill),
        Action::Remember(Who::Follower, "old".into()),
        Action::Restart(Who::Named("old".into())),
    ];
    assert_eq!(actions(text), expected);
}

#[test]
fn partitions_are_written_or_described() {
    let text =
        "at 1s partition {1}{2 3}\nat 1s partition { 1 3 } {2}\nat 1s partition minority leader";
    let groups = |groups: &[&[usize]]| {
        Split::Groups(groups.iter().map(|group| group.iter().copied().collect()).collect())
    };
    let expected = vec![
        Action::Link(LinkFault::Partition(groups(&[&[1], &[2, 3]]), None)),
        Action::Link(LinkFault::Partition(groups(&[&[1, 3], &[2]]), None)),
        Action::Link(LinkFault::Partition(Split::MinorityWith(Who::Leader), None)),
    ];
    assert_eq!(actions(text), expected);
}

#[test]
fn links_have_two_ends() {
    let text = "at 1s one-way 1 -> followers\nat 1s flap 1 - 2 every 300ms for 6s\n\
                at 1s cut leader from clients\nat 1s cut leader from followers";
    let expected = vec![
        Action::Link(LinkFault::OneWay(Who::Member(1), Who::Followers, None)),
        Action::Link(LinkFault::Flap {
            one: Who::Member(1),
            other: Who::Member(2),
            every: Duration::from_millis(300),
            lasting: Duration::from_secs(6),
        }),
        Action::Link(LinkFault::Cut(Who::Leader, LinkEnd::Clients, None)),
        Action::Link(LinkFault::Cut(Who::Leader, LinkEnd::Members(Who::Followers), None)),
    ];
    assert_eq!(actions(text), expected);
}

#[test]
fn disk_clock_and_link_degradations_are_parsed() {
    let text = "at 1s slow-disk leader 20 times for 2s\nat 1s fail-disk 1 sync\nat 1s fill-disk 2 for 1s\n\
                at 1s drift 3 -100\nat 1s step-clock all 50\nat 1s delay 1 - 2 by 5ms..9ms for 1s\n\
                at 1s lose 1 - all 20 percent for 1s\nat 1s clog 1 - 3 for 1s\nat 1s swizzle every 1s\n\
                at 1s partition ring\nat 1s fail-disk 1 rename files wal\nat 1s power-loss-in leader list";
    let second = Duration::from_secs(1);
    let link = |other, how| {
        let (one, other) = (LinkEnd::Members(Who::Member(1)), LinkEnd::Members(other));
        Action::Link(LinkFault::Degrade { one, other, how, lasting: second })
    };
    let delay = Duration::from_millis(5)..=Duration::from_millis(9);
    let expected = vec![
        Action::Machine(Who::Leader, MachineFault::SlowDisk { times: 20, lasting: 2 * second }),
        Action::Machine(
            Who::Member(1),
            MachineFault::FailDisk { call: Call::Sync, files: String::new() },
        ),
        Action::Machine(Who::Member(2), MachineFault::FillDisk { lasting: second }),
        Action::Machine(Who::Member(3), MachineFault::Drift { ppm: -100 }),
        Action::Machine(Who::All, MachineFault::StepClock { millis: 50 }),
        link(Who::Member(2), Degradation::Delay(delay)),
        link(Who::All, Degradation::Loss(20)),
        link(Who::Member(3), Degradation::Clog),
        Action::Link(LinkFault::Swizzle { every: second }),
        Action::Link(LinkFault::Partition(Split::Ring, None)),
        Action::Machine(
            Who::Member(1),
            MachineFault::FailDisk { call: Call::Rename, files: "wal".to_owned() },
        ),
        Action::Machine(
            Who::Leader,
            MachineFault::PowerLossIn { call: Call::List, files: String::new() },
        ),
    ];
    assert_eq!(actions(text), expected);
}

#[test]
fn clients_are_an_end_of_links() {
    let text = "at 1s bandwidth leader - clients 20000 bytes per second for 2s\nat 1s reset clients - 1\n\
                at 1s half-open 1 -> 2\nat 1s half-open clients - all\n\
                at 1s restart-loop any every 50ms for 2s\n";
    let members = LinkEnd::Members;
    let half_open =
        |one, other, is_one_way| Action::Link(LinkFault::HalfOpen { one, other, is_one_way });
    let expected = vec![
        Action::Link(LinkFault::Degrade {
            one: members(Who::Leader),
            other: LinkEnd::Clients,
            how: Degradation::Bandwidth(20_000),
            lasting: Duration::from_secs(2),
        }),
        Action::Link(LinkFault::Reset(LinkEnd::Clients, members(Who::Member(1)))),
        half_open(members(Who::Member(1)), members(Who::Member(2)), true),
        half_open(LinkEnd::Clients, members(Who::All), false),
        Action::Machine(
            Who::Any,
            MachineFault::RestartLoop {
                every: Duration::from_millis(50),
                lasting: Duration::from_secs(2),
            },
        ),
    ];
    assert_eq!(actions(text), expected);
    assert_eq!(parse("test", &plan(text).to_string()), Ok(plan(text)));
    assert_refused(&[
        ("at 1s clog clients - clients for 1s", "line 2: clients have no links to clients"),
        ("at 1s kill clients", "line 2: `clients` is not a member"),
    ]);
}

#[test]
fn misdirect_write_takes_an_optional_file_prefix() {
    let text = "at 1s misdirect-write leader\nat 2s misdirect-write 2 files wal";
    let hit = |who, files: &str| {
        Action::Machine(who, MachineFault::MisdirectWrite { files: files.into() })
    };
    assert_eq!(actions(text), vec![hit(Who::Leader, ""), hit(Who::Member(2), "wal")]);
    assert_eq!(parse("test", &plan(text).to_string()), Ok(plan(text)));
    assert_refused(&[
        ("at 1s misdirect-write", "line 2: expected a member at the end of the line"),
        ("at 1s misdirect-write 4", "line 2: there is no member 4 of 3"),
        ("at 1s misdirect-write clients", "line 2: `clients` is not a member"),
        ("at 1s misdirect-write 1 wal", "line 2: unexpected `wal`"),
        (
            "at 1s misdirect-write 1 files",
            "line 2: expected the start of a file name at the end of the line",
        ),
        ("at 1s misdirect-write 1 files wal for 1s", "line 2: unexpected `for`"),
    ]);
}

#[test]
fn values_of_a_burst_may_be_large() {
    let text = "max-request-bytes 65536\nat 1s burst 9\nat 2s burst 9 of 4096 bytes";
    assert_eq!(plan(text).cluster.max_request_bytes, 65_536);
    assert_eq!(actions(text), [0, 4_096].map(|bytes| Action::Burst { puts: 9, bytes }));
}

#[test]
fn a_moment_may_be_a_range() {
    let plan = plan("at 1500ms..3s heal   # a comment");
    assert_eq!(plan.steps[0].at, Duration::from_millis(1_500)..=Duration::from_secs(3));
}

#[test]
fn a_minimum_count_names_its_counter() {
    let plan = plan("check resumed-watches >= 3");
    assert_eq!(plan.floors[0].counter, Counter::ResumedWatches);
    assert_eq!(plan.floors[0].at_least, 3);
}

#[test]
fn errors_name_the_line_and_the_word() {
    assert_refused(&[
        ("frobnicate", "line 2: `frobnicate` is neither a setting nor a step"),
        ("\nmembers many", "line 3: `many` is not a number"),
        ("members 0", "line 2: 0 is not between 1 and 9"),
        ("duration 5", "line 2: `5` is not a duration such as 300ms, 2s or 1m"),
        (
            "workload none",
            "line 2: `none` is not a workload: mixed, writes, reads, transactions, compactions",
        ),
        ("only-requests", "line 2: expected a request at the end of the line"),
        (
            "only-requests 1:0",
            "line 2: `1:0` is not a request such as 2:7, the seventh of client 2",
        ),
        ("mix put 0", "line 2: a mix has at least one kind of request"),
        ("at 1s", "line 2: expected a step at the end of the line"),
        ("at 1s explode all", "line 2: `explode` is not a step"),
        ("at 1s kill 4", "line 2: there is no member 4 of 3"),
        ("at 1s kill ghost", "line 2: `ghost` is not a member"),
        ("at 1s kill 1 1", "line 2: member 1 is listed twice"),
        ("at 2s heal\nat 1s heal", "line 3: this step is earlier than the one before it"),
        ("at 3s..2s heal", "line 2: `3s..2s` ends before it begins"),
        ("at 1s heal\nmembers 5", "line 3: `members` must stand before the first step"),
        ("at 1s partition {1} {2}", "line 2: a partition names every member"),
        ("at 1s partition {1 2} {2 3}", "line 2: member 2 is in two groups"),
        (
            "at 1s partition {1 2 3}",
            "line 2: a partition has two groups or more, such as {1} {2 3}",
        ),
        ("at 1s partition {1} {2 3", "line 2: expected a number at the end of the line"),
        ("at 1s pause leader 3s", "line 2: expected `for`, found `3s`"),
        ("at 1s remember leader as leader", "line 2: `leader` cannot be a name"),
        (
            "at 1s fail-disk 1 seek",
            "line 2: `seek` is none of open, create, rename, remove, list, sync-directory, length, resize, read, \
             write, sync",
        ),
        ("at 1s power-loss-in 1 list files wal", "line 2: list is about all files"),
        ("at 1s drift 1 900000", "line 2: 900000 is not between -500000 and 500000"),
        ("at 1s lose 1 - 2 0 percent for 1s", "line 2: 0 is not between 1 and 100"),
        ("check luck >= 1", "line 2: `luck` is not counted"),
        ("check acks > 1", "line 2: expected `>=`, found `>`"),
    ]);
}

#[test]
fn invalid_cluster_settings_are_refused() {
    assert_refused(&[
        (
            "election-timeout 0s",
            "line 2: an election timeout of 0s is less than 5 heartbeats of 100ms",
        ),
        (
            "members 3\nelection-timeout 200ms",
            "line 3: an election timeout of 200ms is less than 5 heartbeats of 100ms",
        ),
        (
            "election-timeout 2s\nheartbeat 500ms",
            "line 3: an election timeout of 2s is less than 5 heartbeats of 500ms",
        ),
        ("election-timeout 1m", "line 2: an election timeout of 60s is more than 50s"),
        ("heartbeat 0s", "line 2: 0s is less than 1ms"),
        ("pace 0s", "line 2: 0s is less than 1ms"),
        ("snapshot-count 0", "line 2: 0 is not between 1 and 1000000000"),
    ]);
    assert_eq!(plan("heartbeat 200ms").cluster.heartbeat, Duration::from_millis(200));
}

#[test]
fn out_of_range_durations_and_counts_are_refused() {
    assert_refused(&[
        ("duration 999999999s", "line 2: `999999999s` is more than 3600s"),
        ("duration 0s", "line 2: 0s is less than 1ms"),
        ("at 1s pause any for 99999m", "line 2: `99999m` is more than 3600s"),
        ("at 1s flap 1 - 2 every 0s for 1s", "line 2: 0s is less than 1ms"),
        ("at 1s burst 999999999", "line 2: 999999999 is not between 1 and 100000"),
        (
            "at 1s heal\nat 2s..6s heal\nduration 5s",
            "line 3: this step at 6s is later than the duration of 5s",
        ),
    ]);
}

#[test]
fn a_setting_is_given_once() {
    assert_refused(&[
        ("members 3\nmembers 3", "line 3: `members` is set in line 2 already"),
        ("workload reads\n\nmix put 1", "line 4: `workload` or `mix` is set in line 2 already"),
        ("duration 5s\nduration 6s", "line 3: `duration` is set in line 2 already"),
    ]);
}

#[test]
fn a_script_needs_a_description() {
    let error = parse("test", "members 3\n").expect_err("it is refused");
    assert_eq!(error.to_string(), "line 1: the first comment must say what the scenario shows");
}

#[test]
fn members_that_are_added_have_the_next_numbers() {
    let text = "# x\nmembers 3\nat 1s add-member\nat 2s replace-member 4\nat 3s add-learner\nat 4s promote 6\n\
                at 5s kill learner\nat 6s partition {1 4} {2}\nat 7s lose-disk 5\nat 8s move-leader 2\n";
    let plan = parse("x", text).unwrap();
    let changes: Vec<String> = plan.steps.iter().map(|step| step.action.to_string()).collect();
    assert_eq!(changes[3], "promote 6");
    assert_eq!(parse("x", &plan.to_string()), Ok(plan));
    let early = parse("x", "# x\nmembers 3\nat 1s promote 4\nat 2s add-learner\n").unwrap_err();
    assert_eq!(early.to_string(), "line 3: there is no member 4 of 3");
}

#[test]
fn speeds_apply_to_everybody_or_to_some_members() {
    let text = "members 5\nround-trip 100us..300ms\nfsync 500ms\nbandwidth 20000 bytes per second\nslow-members 4 2\n";
    let plan = plan(text);
    let speeds = &plan.cluster.speeds;
    let millis = Duration::from_millis;
    assert_eq!(speeds.round_trip, Some(Duration::from_micros(100)..=millis(300)));
    assert_eq!(speeds.fsync, Some(millis(500)..=millis(500)));
    assert_eq!(speeds.bandwidth, Some(20_000));
    assert!(speeds.slow_members.iter().eq(&[2, 4]));
    assert_eq!(parse("test", &plan.to_string()), Ok(plan));
    assert_refused(&[
        ("fsync 9ms..8ms", "line 2: `9ms..8ms` ends before it begins"),
        ("fsync fast", "line 2: `fast` is not a duration such as 300ms, 2s or 1m"),
        ("bandwidth 20000", "line 2: expected `bytes` at the end of the line"),
        ("fsync 1ms\nslow-members 4", "line 3: there is no member 4 of 3"),
        ("slow-members 2", "line 2: `slow-members` needs `round-trip`, `fsync` or `bandwidth`"),
        ("round-trip 1s", "line 2: a round trip of 1s is not below the election timeout of 1s"),
    ]);
}

#[test]
fn all_errors_are_reported_with_the_nearest_words() {
    let script =
        "member 3\nat 1s kill leadre\nat 2s murder any\nat 3sec heal\nkill any\nat 4s KILL 1";
    let expected = [
        "line 2: `member` is neither a setting nor a step; did you mean `members`?",
        "line 3: `leadre` is not a member; did you mean `leader`?",
        "line 4: `murder` is not a step; did you mean `kill`?",
        "line 5: `3sec` is not a duration; did you mean `3s`?",
        "line 6: a step begins with its time, such as `at 2s kill`",
        "line 7: `KILL` is not a step; did you mean `kill`?",
    ];
    assert_eq!(refusal(script), expected.join("\n"));
    assert!(refusal(&"nonsense\n".repeat(25)).ends_with("\nand 5 more errors"));
}

#[test]
fn a_typo_in_any_place_gets_a_suggestion() {
    for (line, meant) in [
        ("at 1s kill all exept leader", "except"),
        ("at 1s pause all exept leader for 1s", "except"),
        ("at 1s cut 1 from 2 fro 3s", "for"),
        ("at 1s kill two folowers", "followers"),
        ("at 1s kill tow followers", "two"),
        ("at 1s partition minorty leader", "minority"),
        ("at 1s fail-disk 1 snyc", "sync"),
        ("at 1s check serves thruogh 1 within 1s", "through"),
        ("at 1s await elction as winner within 1s", "election"),
        ("workload mixd", "mixed"),
    ] {
        let error = refusal(line);
        assert!(error.ends_with(&format!("; did you mean `{meant}`?")), "{error}");
    }
}

#[test]
fn a_wrong_time_hides_no_other_error() {
    let script =
        "duration 3s\nat 9s heal\nat 1s heal\nat 2s stall-disk 1 files wla for 1s\nat 4s heal";
    let expected = [
        "line 3: this step at 9s is later than the duration of 3s",
        "line 4: this step is earlier than the one before it",
        "line 5: no file begins with `wla`: write `wal` or `state`",
        "line 6: this step at 4s is later than the duration of 3s",
    ];
    assert_eq!(refusal(script), expected.join("\n"));
}

#[test]
fn selections_and_timed_cuts_are_printed_as_written() {
    for step in [
        "kill 1 2",
        "kill two followers",
        "kill another member",
        "pause all except 1 3 for 1s",
        "drift 1 2 3",
        "drift 1 2 -3",
        "slow-disk any except 1 2 times for 1s",
        "lose 1 2 - 2 3 3 percent for 1s",
        "cut leader from clients for 3s",
        "one-way follower -> another follower for 3s",
        "partition {1} {2 3} for 3s",
    ] {
        assert_eq!(plan(&format!("at 1s {step}")).steps[0].action.to_string(), step);
    }
}

#[test]
fn a_script_from_a_windows_editor_is_read() {
    let saved = parse("test", "\u{feff}\r\n# A test.\r\nat 1s kill 1\r\n");
    assert_eq!(saved, Ok(plan("at 1s kill 1")));
}
