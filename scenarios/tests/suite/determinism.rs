//! Tests determinism with TLS and discovery.

use reports::Verdict;
use scenarios::campaign::find;
use scenarios::run::{Options, judge, simulate};

fn repeats(name: &str) {
    let plan = &find(name).expect("the script exists").plan(7);
    let options = Options { is_recorded: true, ..Options::default() };
    let [first, second] = [(); 2].map(|()| simulate(plan, 7, &options));
    let judged = judge(plan, &first);
    assert_eq!(judged.verdict, Verdict::Pass, "{:?}", judged.findings);
    assert_eq!(first.recording.first_difference(&second.recording), None);
    assert!(first.history.events == second.history.events, "the clients saw different answers");
}

#[test]
fn a_tls_cluster_repeats() {
    repeats("tls");
}

#[test]
fn discovery_repeats() {
    repeats("discovery");
}
