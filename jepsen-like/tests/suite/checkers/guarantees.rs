//! Tests that every guarantee is checked: for each one, a history with a single wrong event must violate that guarantee
//! and no other.

use jepsen_like::checker::linearizability::{EtcdModel, check as search};
use jepsen_like::checker::{GUARANTEES, Options, Violation, check};
use jepsen_like::history::History;

use crate::checkers::support::builder::{HistoryBuilder, first_value, get};
use crate::checkers::{
    audit, consensus, durability_and_convergence, election, lease, local_state, lock,
    maintenance_and_access, membership, serializable_reads, strict_serializability, watch,
};

/// A history that breaks one guarantee.
struct Falsified {
    checker: &'static str,
    guarantee: &'static str,
    history: History,
}

/// Guarantees whose test history necessarily contains a second violation:
///
/// - `DUPLICATE_APPLY`: a write that takes effect twice leaves a revision without a writer.
/// - `LOG_MATCHING`: two terms at one index also contradict the committed log.
/// - `EXCLUSIVE`, `FENCED`: a second owner, or a write with an old fencing token, needs a wrong response.
/// - `AGREEMENT`: watches are compared with each other only if another violation left the order of writes unknown.
const SEEN_BY_OTHERS: &[&str] =
    &["DUPLICATE_APPLY", "LOG_MATCHING", "EXCLUSIVE", "FENCED", "AGREEMENT"];

fn falsified() -> Vec<Falsified> {
    let examples = |rows: Vec<(&'static str, HistoryBuilder)>| -> Vec<(&'static str, History)> {
        rows.into_iter().map(|(guarantee, example)| (guarantee, example.history)).collect()
    };
    let of = |checker, rows: Vec<(&'static str, History)>| {
        rows.into_iter().map(move |(guarantee, history)| Falsified { checker, guarantee, history })
    };
    let stale = HistoryBuilder::two_puts().ok(get("k"), first_value(2));
    let all = of("strict_serializability", examples(strict_serializability::falsified()))
        .chain(of("strict_serializability", vec![("LEASE_KEYS", lease::lease_keys())]))
        .chain(of("serializable_read", examples(serializable_reads::falsified())))
        .chain(of("watch", examples(watch::falsified())))
        .chain(of("durability", examples(vec![("LOST", durability_and_convergence::lost())])))
        .chain(of("convergence", examples(durability_and_convergence::diverged())))
        .chain(of("raft", examples(consensus::falsified())))
        .chain(of("raft", examples(membership::falsified())))
        .chain(of("lease", lease::falsified()))
        .chain(of("lock", lock::falsified()))
        .chain(of("election", election::falsified()))
        .chain(of("hashes", examples(vec![("SAME_HASH", maintenance_and_access::hashes())])))
        .chain(of("snapshots", examples(vec![("SAME_STATE", maintenance_and_access::snapshots())])))
        .chain(of("local_state", examples(local_state::falsified())))
        .chain(of("audit", examples(audit::falsified())))
        .chain(of("alarms", examples(maintenance_and_access::alarms())))
        .chain(of("access", maintenance_and_access::access()))
        .chain(of("linearizability", examples(vec![("LINEARIZABLE", stale)])));
    all.collect()
}

impl Falsified {
    fn violations(&self) -> Vec<Violation> {
        if self.checker == "linearizability" {
            let operations = self.history.operations();
            let verdict = search(&EtcdModel, &EtcdModel::calls(&operations), 100_000);
            return verdict.violation().cloned().into_iter().collect();
        }
        check(&self.history, &Options::default()).violations().cloned().collect()
    }
}

#[test]
fn every_guarantee_has_a_history_that_violates_it() {
    let falsified = falsified();
    for (checker, guarantees) in GUARANTEES {
        for (guarantee, rule) in *guarantees {
            assert!(rule.ends_with('.'), "{rule:?} is not a sentence");
            let broken =
                falsified.iter().filter(|it| (it.checker, it.guarantee) == (*checker, *guarantee));
            assert_eq!(broken.count(), 1, "histories that break {guarantee} of {checker}");
        }
    }
}

#[test]
fn each_faulty_history_violates_only_its_intended_guarantee() {
    let mut messages = Vec::new();
    for falsified in falsified() {
        let Falsified { checker, guarantee, .. } = falsified;
        let violations = falsified.violations();
        let meant = violations.iter().find(|it| (it.checker, it.guarantee) == (checker, guarantee));
        let meant =
            meant.unwrap_or_else(|| panic!("not {guarantee} of {checker}: {violations:#?}"));
        let is_alone = violations.len() == 1 && !meant.message.contains("more like it");
        assert_eq!(is_alone, !SEEN_BY_OTHERS.contains(&guarantee), "{checker}: {violations:#?}");
        messages.push(format!("{checker} {guarantee}: {}", meant.message));
    }
    insta::assert_snapshot!("messages", messages.join("\n"));
}
