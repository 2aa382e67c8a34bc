//! Tests determinism with TLS and discovery.

use reports::Verdict;
use scenarios::campaign::find;
use scenarios::run::{Options, judge, simulate};

#[test]
fn runs_with_tls_or_discovery_repeat() {
    for name in ["tls", "discovery"] {
        let plan = &find(name).expect("the script exists").plan(7);
        let options = Options { is_recorded: true, ..Options::default() };
        let [first, second] = [(); 2].map(|()| simulate(plan, 7, &options));
        let judged = judge(plan, &first);
        assert_eq!(judged.verdict, Verdict::Pass, "{name}: {:?}", judged.findings);
        assert_eq!(first.recording.first_difference(&second.recording), None, "{name}");
        assert!(first.history.events == second.history.events, "{name}: the answers differ");
    }
}
