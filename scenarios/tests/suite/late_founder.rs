//! Tests a founder that starts for the first time after the other founders have formed the cluster.

use scenarios::run::Ran;

use crate::support::{plan_of, run_plan};

fn run(steps: &str, seed: u64) -> Ran {
    let cluster = "members 3\nfsync 350ms\nslow-members 3\nclients 1\nduration 16s";
    run_plan(&plan_of(&format!("{cluster}\n{steps}")), seed)
}

#[test]
fn a_late_founder_does_not_help_to_elect_a_leader() {
    let serves = |first_kill: &str| {
        let steps = "at 8s kill 1\nat 8s restart 3\nat 12s check serves within 4s";
        let findings = run(&format!("at {first_kill} kill 3\n{steps}"), 7).findings;
        assert!(findings.iter().all(|it| it.checker == "availability"), "{findings:?}");
        findings.is_empty()
    };
    assert!(!serves("0s"));
    assert!(serves("7s"), "member 3 has joined by then");
}

#[test]
fn the_quorum_that_is_healed_first_does_not_need_a_late_founder() {
    let mut partly_healed = 0;
    for seed in 0..8 {
        let ran = run("at 0s kill 3", seed);
        assert_eq!(ran.findings, [], "seed {seed}");
        let is_outsider = |text: &str| text.ends_with("the healed quorum");
        for fault in ran.faults.iter().filter(|fault| is_outsider(&fault.text)) {
            assert!(fault.text.starts_with("member 3 "), "seed {seed}: {}", fault.text);
            partly_healed += 1;
        }
    }
    assert!(partly_healed > 0);
}

#[test]
fn no_disk_is_lost_while_a_founder_has_not_joined() {
    let loses_disk = |first_step: &str| {
        let ran = run(&format!("{first_step}\nat 12s lose-disk 1"), 7);
        assert_eq!(ran.findings, []);
        ran.members[0].has_lost_disk
    };
    assert!(!loses_disk("at 0s kill 3"));
    assert!(loses_disk(""), "member 3 has joined by then");
}

#[test]
fn a_founder_that_is_damaged_before_it_has_published_its_name_rejoins_without_its_files() {
    let script = "round-trip 60ms..300ms
        fsync 20ms..100ms
        election-timeout 3s
        self-repair yes
        clients 0
        duration 12s
        at 0s remember leader as a
        at 0s cut a from all
        at 8s break-sector a files state
        at 8s kill a";
    let plan = plan_of(script);
    let runs = Vec::from_iter((0..4).map(|seed| run_plan(&plan, seed)));
    runs.iter().for_each(|ran| assert_eq!(ran.findings, []));
    assert!(runs.iter().flat_map(|ran| &ran.members).any(|member| member.has_lost_disk));
}
