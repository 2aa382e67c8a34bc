//! Tests that each mistake of an operator is made and survived.

use reports::Verdict;
use scenarios::plan::{Mistake, Plan};

use crate::support::{assert_verdict, plan_of};

fn plan(mistake: Mistake, cluster: &str) -> Plan {
    let name = mistake.name();
    plan_of(&format!(
        "clients 1\npace 200ms\nduration 3s\nquick-end yes\nmistake {name}\n{cluster}"
    ))
}

#[test]
fn the_store_survives_each_mistake() {
    for mistake in Mistake::ALL {
        let cluster =
            if *mistake == Mistake::FoundAgain { "members 1\nat 1s add-member" } else { "" };
        assert_verdict(&plan(*mistake, cluster), 1, Verdict::Pass);
    }
}

#[test]
fn a_mistake_that_cannot_be_made_is_inconclusive() {
    assert_verdict(&plan(Mistake::FoundAgain, "members 3"), 1, Verdict::Inconclusive);
}
