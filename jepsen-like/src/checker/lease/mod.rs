//! Checks leases against real time, not against the members' clocks (etcd's lease API).
//!
//! | guarantee | file | sentence |
//! |---|---|---|
//! | `EARLY` | `early` | a lease lives at least as long as its last grant or renewal promised |
//! | `LATE` | `late` | a lease that nobody renews ends soon after its TTL |
//! | `KEYS_LEFT`, `ATTACHED` | `keys` | a lease's end deletes its keys; keys are attached only to existing leases |
//! | `RENEWED`, `TTL` | `renewal` | a lease can be renewed exactly while it exists, and then has its full TTL again |
//! | `REMAINING` | `remaining` | the remaining time of a lease only shrinks while nobody renews the lease |
//! | `REFUSAL` | `refusal` | a request is refused for a missing or duplicate lease only if that is true |
//! | `LISTED` | `listed` | every listed lease was granted |
//!
//! Simulated members report the log entries that they apply, and these entries show when each lease began and ended.
//! Real servers report no entries, so the checker infers the times from responses and from deletions of attached keys.
//! It then skips the rules that need proof that a lease existed during a whole period.

mod early;
mod keys;
mod late;
mod life;
mod listed;
mod refusal;
mod remaining;
mod renewal;

use super::strict_serializability::Committed;
use super::{Findings, Options, Verdict, Violation};
use crate::history::{History, Operations};
use life::Lives;

const CHECKER: &str = "lease";

fn violation(guarantee: &'static str, message: String) -> Violation {
    Violation::new(CHECKER, guarantee, message)
}

pub fn check(
    history: &History,
    operations: &Operations<'_>,
    committed: Option<&Committed<'_>>,
    options: &Options,
) -> Verdict {
    let lives = Lives::new(history, operations, committed);
    let mut found: Vec<Violation> = Vec::new();
    early::check(&lives, options, &mut found);
    late::check(history, &lives, options, &mut found);
    renewal::check(&lives, &mut found);
    remaining::check(history, operations, &lives, committed, options, &mut found);
    refusal::check(operations, &lives, &mut found);
    listed::check(operations, &lives, &mut found);
    if let Some(committed) = committed {
        keys::check(committed, &lives, &mut found);
    }
    found.sort_by_key(|violation| violation.times.first().copied());
    let mut findings = Findings::default();
    found.into_iter().for_each(|violation| findings.add(violation));
    let otherwise = if committed.is_none() && !lives.is_empty() {
        Verdict::inconclusive("the committed log is not known")
    } else {
        Verdict::Pass
    };
    findings.verdict_or(otherwise)
}
