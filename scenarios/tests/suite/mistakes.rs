//! Tests that each mistake of an operator is made and survived.

use reports::Verdict;
use scenarios::plan::Mistake;
use scenarios::run::judge;

use crate::support::{plan_of, run_plan};

fn verdict(mistake: Mistake, cluster: &str) -> (Verdict, Vec<reports::Finding>) {
    let name = mistake.name();
    let plan = plan_of(&format!(
        "clients 1\npace 200ms\nduration 3s\nquick-end yes\nmistake {name}\n{cluster}"
    ));
    let judged = judge(&plan, &run_plan(&plan, 1));
    (judged.verdict, judged.findings)
}

#[test]
fn the_store_survives_each_mistake() {
    for mistake in Mistake::ALL {
        let cluster =
            if *mistake == Mistake::FoundAgain { "members 1\nat 1s add-member" } else { "" };
        let (verdict, findings) = verdict(*mistake, cluster);
        assert_eq!(verdict, Verdict::Pass, "{mistake:?}: {findings:?}");
    }
}

#[test]
fn a_mistake_that_cannot_be_made_is_inconclusive() {
    assert_eq!(verdict(Mistake::FoundAgain, "members 3").0, Verdict::Inconclusive);
}
