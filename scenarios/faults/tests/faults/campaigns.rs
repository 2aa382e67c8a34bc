//! The run without faults, the flags that prepare and check a run, and the summary.

use crate::folder::{Folder, ONCE};

#[test]
fn a_command_that_fails_without_faults_meets_none() {
    let folder = Folder::with_script("");
    folder.run("", "echo run >>runs; put; exit 3", 1, "without faults: VIOLATION");
    assert_eq!(folder.read("runs"), "run\n");
}

#[test]
fn findings_about_the_client_outrank_failed_commands() {
    // Seeds 1 and 2 fail, and seed 3 also writes a forbidden key.
    let program = r#"put; [ -e ran ] || exec touch ran
        [ $DETCD_FAULTS_SEED != 3 ] || post kv/put '{"key":"Yg=="}'; exit 1"#;
    let folder = Folder::with_script("").with_option("--always", "count b <= 0");
    let flags = "--seeds 1..9 --faults expire-lease --shrink 0s --replays 0";
    let text = folder.run(flags, program, 1, "0 passed, 3 failed");
    let summary = "findings about the client:
  1 × always: `count b <= 0` does not hold at revision 3: the count is 1 (seeds 3)
failed commands where no check fired; their tests may expect a healthy etcd:
  2 × exit-status: the command failed with exit status: 1 (seeds 1, 2)";
    assert!(text.contains(summary) && text.contains("page: out/faults-3.html"), "{text}");
}

#[test]
fn only_a_service_whose_copies_coexist_runs_in_parallel() {
    let flags = "--service --seeds 0..2 --faults pause-program --duration 100ms";
    let side_by_side = |program| {
        let folder = Folder::with_script("");
        let output = folder.command(flags, program).current_dir(folder.path()).output();
        let text = String::from_utf8(output.unwrap().stdout).unwrap();
        assert!(text.contains("without faults: pass") && text.contains("0 failed"), "{text}");
        text.contains("8 copies work side by side")
    };
    assert!(side_by_side("put; sleep 600"));
    assert!(!side_by_side("exec 9>lock; flock -n 9 || exit; put; sleep 600"));
}

#[test]
fn faults_wait_for_a_condition() {
    let folder = Folder::with_script("on first put lose-reply\nat 0s stall-watches for 1ms")
        .with_option("--start-when", "key b exists");
    folder.run(ONCE, "put && put", 2, "the condition of --start-when never held");
    let program = r#"put && send watch '{"create_request":{"key":"eA=="}}' && grep -m1 created <&3 && exec 5<&3 &&
        post kv/put '{"key":"Yg=="}' && while put; do :; done"#;
    folder.run(ONCE, program, 0, "1 passed");
}

#[test]
fn traffic_reaches_a_watch_and_leaves_the_values() {
    let program = r#"post kv/put '{"key":"YQ==","value":"dg=="}'
        send watch '{"create_request":{"key":"YQ=="}}'; grep -m1 '"version":"3".*"value":"dg=="' <&3
        send watch '{"create_request":{"key":"Yg==","range_end":"Yw=="}}'; grep -m1 DELETE <&3"#;
    let flags = format!("{ONCE} --traffic");
    Folder::with_script("duration 60m").run(&flags, &format!("set -e; {program}"), 0, "1 passed");
}

#[test]
fn the_verdict_tells_which_checks_had_a_chance() {
    let wanted = "runs in which a check had a chance: no-backoff 1, repeated-write 1
checks without a chance: lease-leak, lost-key, lost-watch, unfenced-write, watch-gap, watch-leak";
    Folder::with_script("on first put lose-reply").run(ONCE, "! put", 0, wanted);
}

#[test]
fn a_command_checks_an_invariant_after_the_run() {
    let check = "ls $TMPDIR/done && test $ETCD_ENDPOINTS";
    let folder = Folder::with_script("").with_option("--check", check);
    folder.run(ONCE, "put; touch $TMPDIR/done", 0, "1 passed");
    folder.run(ONCE, "put", 1, "invariant: the command of --check failed");
}

#[test]
fn the_replay_names_the_call_before_a_fault() {
    let folder = Folder::with_script("duration 60m\nat 1s lose-reply");
    let program = "while put; do sleep 0.05; done; exit 1";
    folder.run("--seeds 0 --shrink 0s --script script", program, 1, "3 of 3 replays");
    let script = folder.read("out/faults-0-shrunk.txt");
    let words = Vec::from_iter(script.lines().last().unwrap().split(' '));
    assert!(matches!(words[..], ["after", _, "put", "wait", _, "lose-reply"]), "{script}");
}

#[test]
fn a_service_is_compared_with_its_runs_without_faults() {
    // The number rises from 1 to 4. Only in the third run, which is the seed's, does it then fall.
    let program = r#"echo >>runs; set() { post kv/put '{"key":"YQ==","value":"'$1'"}'; }
        for value in MQ== Mg== Mw== NA==; do set $value; post kv/range '{"key":"YQ=="}'; done
        [ $(wc -l <runs) != 3 ] || set MQ==; post kv/put '{"key":"Yg=="}'; sleep 600"#;
    let folder = Folder::with_script("duration 100ms").with_option("--start-when", "key b exists");
    let flags = format!("{ONCE} --service --compare --recovery 100ms");
    folder.run(&flags, program, 1, "lost-value: a fell from 4 to 1");
}

#[test]
fn a_lost_lock_concerns_only_its_process() {
    // The shell takes the lock. A subshell is another process.
    let lock = r#"post lease/grant '{"ID":"7","TTL":"600"}'; post lock/lock '{"name":"bA==","lease":"7"}'"#;
    let folder = Folder::with_script("after first lock expire-lease");
    folder.run(ONCE, &format!("{lock}; post kv/put '{{\"key\":\"YQ==\"}}'"), 1, "unfenced-write: ");
    folder.run(ONCE, &format!("{lock}; (put)"), 0, "1 passed");
}
