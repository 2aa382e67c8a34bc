//! Tests that the actors do their work, and that the words of earlier releases turn them on.

use reports::Verdict;
use scenarios::campaign;
use scenarios::plan::{Actor, Drill, Plan};
use scenarios::script::parse;
use sim_allocator as _;

use crate::support::{assert_verdict, plan_of};

fn plan(settings: &str) -> Plan {
    plan_of(&format!("clients 1\npace 200ms\nduration 3s\nquick-end yes\n{settings}\n"))
}

#[test]
fn all_actors_work_in_one_run_with_users() {
    let plan = plan("users 2\naudit yes\nactors callers settings monitor export undo takeover");
    let run = assert_verdict(&plan, 1, Verdict::Pass);
    assert_eq!(run.findings, []);
    assert!(run.reached["the actor callers did its work"] >= 100);
}

#[test]
fn a_script_whose_actor_cannot_work_is_inconclusive() {
    let run = assert_verdict(&plan("quota 400000\nactors takeover"), 1, Verdict::Inconclusive);
    assert!(run.reached.keys().any(|it| it.starts_with("skipped")), "{:?}", run.reached);
}

#[test]
fn each_old_name_turns_on_an_actor() {
    for drill in Drill::ALL {
        let plan = plan(&format!("drill {}", drill.name()));
        assert!(Actor::ALL.iter().any(|actor| plan.cluster.has(*actor)), "{drill:?}");
        assert_eq!(parse("test", &plan.to_string()), Ok(plan));
    }
    assert_eq!(campaign::find("drill-moments").unwrap().name(), "restore-and-undo");
}

#[test]
fn settings_that_cannot_work_together_are_refused() {
    for (settings, reason) in [
        ("late-founder yes\nmembers 2", "line 2: `late-founder` needs at least 3 members"),
        ("late-founder yes\ndiscovery yes", "line 2: `discovery` has its own late founder"),
        ("actors undo undo", "named twice"),
    ] {
        let error = parse("test", &format!("# A test.\n{settings}\n")).expect_err(settings);
        assert!(error.to_string().contains(reason), "{error}");
    }
}
