//! Tests the search with predicates in place of simulations.

use std::collections::BTreeSet;
use std::sync::Mutex;

use super::*;

const FAILURE: Failure = Failure { noticed: Duration::from_secs(7), operations: 5 };

fn plan(lines: &str) -> Plan {
    parse("test", &format!("# A test.\n{lines}")).unwrap()
}

fn original() -> Case {
    let script = "members 5\nfsync 9ms\nclients 8\npace 5ms\nduration 20s\n\
                  at 1s remember any as old\nat 2s pause old for 1s\nat 3s..4s kill 5\n\
                  at 5s restart all\nat 6s burst 900\nat 9s swizzle every 1s\nat 15s heal";
    Case { plan: plan(script), seed: 0, failure: FAILURE }
}

fn shrunk(case: Case, jobs: usize, fails: impl Fn(&Plan, u64) -> bool + Sync) -> Case {
    let reproduce = |plan: &Plan, seed: u64| fails(plan, seed).then_some(FAILURE);
    Search { jobs, reproduce: &reproduce, is_over: &|| false, found: &|_| () }.shrink(case)
}

fn has(plan: &Plan, name: &str) -> bool {
    plan.steps.iter().any(|step| step.action.kind().name() == name)
}

fn steps(plan: &Plan) -> Vec<String> {
    plan.steps.iter().map(ToString::to_string).collect()
}

#[test]
fn only_the_necessary_parts_remain() {
    let fails = |plan: &Plan, _: u64| {
        let is_large = plan.workload.watchers > 0 && plan.cluster.members > 1;
        is_large && has(plan, "kill") && has(plan, "burst")
    };
    let Case { plan, .. } = shrunk(original(), 1, fails);
    assert_eq!(steps(&plan), ["at 100ms kill 2", "at 200ms burst 1"]);
    assert_eq!((plan.workload.clients, plan.workload.watchers), (0, 1));
    assert_eq!((plan.duration.as_millis(), &plan.cluster), (300, &Default::default()));
    assert_eq!(shrunk(original(), 4, fails).plan, plan);
}

#[test]
fn lists_and_exceptions_are_renumbered() {
    use crate::step::Who::{Except, Listed, Member};
    let restart = |chosen, spared| Action::Restart(Except(Box::new(chosen), Box::new(spared)));
    let mut action = restart(Listed([4, 5].into()), Listed([1, 4].into()));
    renumber::renumber(&mut action, 3);
    assert_eq!(action, restart(Listed([1, 2].into()), Member(1)));
}

#[test]
fn a_check_keeps_its_time_range() {
    let script = "duration 9s\nat 1s..3s heal\nat 4s..5s check serves within 1s";
    let case = Case { plan: plan(script), ..original() };
    let plans = FINE.iter().flat_map(|reduction| reduction(&case));
    assert!(plans.flat_map(|plan| plan.steps).all(|step| step.at.start() < step.at.end()));
}

#[test]
fn a_check_keeps_the_size_of_a_burst() {
    let plan = |puts: u32, check: &str| plan(&format!("duration 9s\nat 1s burst {puts}\n{check}"));
    let check = "at 8s check serves within 95ms";
    assert!(is_fair(&plan(40, check), &plan(40, check)));
    assert!(!is_fair(&plan(1, check), &plan(40, check)));
    assert!(is_fair(&plan(1, ""), &plan(40, check)));
}

#[test]
fn slow_machines_keep_their_timeout_and_their_number() {
    let slow = plan("election-timeout 20s\nfsync 2s\nslow-members 1");
    assert!(!is_fair(&plan("fsync 2s\nslow-members 1"), &slow));
    assert!(!is_fair(&plan("election-timeout 20s\nfsync 2s"), &slow));
    assert!(is_fair(&plan(""), &slow));
}

#[test]
fn a_name_stays_while_a_step_uses_it() {
    let Case { plan, .. } = shrunk(original(), 1, |plan, _| has(plan, "pause"));
    assert_eq!(steps(&plan), ["at 100ms remember any as old", "at 200ms pause old for 1s"]);
}

#[test]
fn a_failure_that_vanishes_under_its_seed_is_found_under_another() {
    let case = shrunk(original(), 2, |_, seed| seed == 9);
    assert_eq!((case.plan.steps.len(), case.seed), (0, 9));
}

#[test]
fn only_one_run_has_the_full_load_and_none_is_repeated() {
    let runs = Mutex::new(Vec::new());
    shrunk(original(), 1, |plan, seed| {
        runs.lock().unwrap().push((plan.clone(), seed));
        has(plan, "kill")
    });
    let runs: Vec<(Plan, u64)> = runs.into_inner().unwrap();
    assert!(runs.iter().all(|(plan, _)| plan.duration.as_secs() <= 7));
    assert!(runs[1..].iter().all(|(plan, _)| plan.workload.pace.as_millis() > 200));
    let distinct: BTreeSet<_> = runs.iter().map(|(plan, seed)| (plan.to_string(), seed)).collect();
    assert_eq!(distinct.len(), runs.len());
}

#[test]
fn a_shorter_plan_that_needs_more_operations_is_rejected() {
    let reproduce = |plan: &Plan, _: u64| {
        let operations = if plan.duration.as_secs() < 2 { 70 } else { 5 };
        Some(Failure { operations, ..FAILURE })
    };
    let search = Search { jobs: 1, reproduce: &reproduce, is_over: &|| false, found: &|_| () };
    let case = search.shrink(original());
    assert_eq!((case.plan.duration.as_secs(), case.failure.operations), (2, 5));
}

#[test]
fn a_fault_is_necessary_only_after_a_run_without_it() {
    let reproduce = |plan: &Plan, _: u64| has(plan, "kill").then_some(FAILURE);
    let late = Search { jobs: 1, reproduce: &reproduce, is_over: &|| true, found: &|_| () };
    let mut case = original();
    assert!(late.necessary_faults(&mut case).is_empty());
    let in_time = Search { is_over: &|| false, ..late };
    assert_eq!(in_time.necessary_faults(&mut case), [0]);
    assert_eq!(
        steps(&case.plan),
        ["at 3s..4s kill 5", "at 5s restart all", "at 6s burst 900", "at 15s heal"]
    );
}

#[test]
fn a_run_with_many_faults_gives_way_to_the_first_one_with_few() {
    let plan = |faults: usize, ending: &str| {
        let steps = "at 1s pause any for 1s\n".repeat(faults);
        plan(&format!("duration 9s\n{ending}\n{steps}"))
    };
    let reproduce = |_: &Plan, seed: u64| (seed != 3).then_some(FAILURE);
    let search = Search { jobs: 2, reproduce: &reproduce, is_over: &|| false, found: &|_| () };
    let seed_instead_of = |faults| {
        let others =
            [plan(7, ""), plan(1, "actors callers"), plan(1, ""), plan(6, ""), plan(1, "")];
        let case = Case { plan: plan(faults, ""), ..original() };
        search.simpler_run(&case, others.into_iter().zip(1..)).map(|case| case.seed)
    };
    assert_eq!((seed_instead_of(7), seed_instead_of(6)), (Some(4), None));
}

#[test]
fn a_step_sends_fewer_requests() {
    let script = "duration 9s\nat 1s send 100 writes through 1";
    let case = Case { plan: plan(script), ..original() };
    let Case { plan, .. } = shrunk(case, 1, |plan, _| has(plan, "send"));
    assert_eq!(steps(&plan), ["at 100ms send 1 writes through 1"]);
}

#[test]
fn a_large_case_keeps_only_its_necessary_requests() {
    let needed = BTreeSet::from([(1, 2), (2, 9)]);
    let chosen = |operations| {
        let plan = plan("clients 2\npace 100ms\nduration 1s");
        let failure = Failure { operations, ..FAILURE };
        let reproduce = |candidate: &Plan, _: u64| {
            let only = &candidate.cluster.only_requests;
            let is_same =
                (&candidate.workload, candidate.duration) == (&plan.workload, plan.duration);
            (is_same && (only.is_empty() || only.is_superset(&needed))).then_some(failure)
        };
        let search = Search { jobs: 1, reproduce: &reproduce, is_over: &|| false, found: &|_| () };
        search.shrink(Case { plan: plan.clone(), seed: 0, failure }).plan.cluster.only_requests
    };
    assert_eq!([20, 21].map(chosen), [BTreeSet::new(), needed.clone()]);
}

#[test]
fn only_the_necessary_settings_and_actors_remain() {
    let settings = "snapshot-count 7\nself-repair yes\ntls yes\nfsync 9ms\nround-trip 20ms\n\
                    actors monitor callers export settings undo";
    let least = plan("members 1\nfsync 9ms\nactors monitor export undo").cluster;
    let fails = |plan: &Plan, _: u64| {
        let has_actors = least.actors().all(|actor| plan.cluster.has(actor));
        has_actors && plan.to_string().contains("fsync 9ms")
    };
    assert_eq!(shrunk(Case { plan: plan(settings), ..original() }, 1, fails).plan.cluster, least);
}

#[test]
fn the_callers_send_only_the_chosen_groups_of_calls() {
    let plan = plan("members 1\nclients 0\nwatchers 0\nduration 2s\nquick-end yes\nactors callers");
    let run = |only: &[_]| {
        let mut plan = plan.clone();
        plan.cluster.only_requests.extend(only);
        let (run, failure) = campaign::probe(&plan, 0);
        (failure.operations, run.digest)
    };
    let all = Vec::from_iter(crate::run::Callers::requests(&plan));
    assert_eq!(run(&all), run(&[]));
    assert!(5 * run(&all[..20]).0 < run(&all).0);
}

#[test]
fn a_run_sends_only_the_chosen_requests() {
    let script = "members 1\nclients 2\nwatchers 0\npace 10ms\nduration 1s\nquick-end yes";
    let operations = |setting: &str| {
        let plan = plan(&format!("{script}\n{setting}"));
        assert_eq!(parse("test", &plan.to_string()).unwrap(), plan);
        campaign::probe(&plan, 0).1.operations
    };
    assert_eq!(operations("only-requests 1:1 1:7 2:3 3:1") - operations("only-requests 1:1"), 2);
    assert_eq!(operations("only-requests 1:1") - operations("only-requests 3:1"), 1);
    assert!(operations("") > 50);
}
