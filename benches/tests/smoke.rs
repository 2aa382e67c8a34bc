//! Runs the measurements of the simulator and the checker at a tiny size and checks their counts.

use benches::checked_run::{self, Judged};
use benches::checker::{self, Shape};
use benches::simulator::{self, Simulation};
use jepsen_like::checker::Verdict;

#[test]
fn a_simulated_cluster_answers_all_puts() {
    let simulation = Simulation { seed: 1, members: 3, rate: 20, puts: 20 };
    let speed = simulator::run(simulation);
    assert_eq!(speed.answered, 20);
    // Twenty writes at twenty per second must take at least one second.
    assert!(speed.simulated.as_millis() >= 999, "{:?}", speed.simulated);
    let again = simulator::run(Simulation { rate: 0, ..simulation });
    assert_eq!(again.answered, 20);
    assert!(again.simulated < speed.simulated, "no pause, no second");
}

#[test]
fn a_calm_run_passes_and_has_the_rate_that_was_asked_for() {
    let speed = checked_run::measure(Judged { seed: 1, members: 3, rate: 60, seconds: 10 });
    assert_eq!(speed.verdict, reports::Verdict::Pass);
    assert!((40.0..80.0).contains(&speed.rate()), "{speed}");
}

#[test]
fn a_generated_history_is_legal() {
    for unknown_one_in in [0, 7] {
        let shape = Shape { operations: 500, clients: 8, keys: 10, unknown_one_in };
        let checked = checker::run(shape, 0);
        assert_eq!(checked.verdict, Verdict::Pass, "{shape:?}");
        assert_eq!(checked.unknown, if unknown_one_in == 0 { 0 } else { 71 });
        assert_eq!(checked.search, None);
    }
    let small = Shape { operations: 100, clients: 8, keys: 10, unknown_one_in: 50 };
    let (verdict, _) = checker::run(small, 100).search.expect("it is small enough");
    assert_eq!(verdict, Verdict::Pass, "the search agrees");
}
