//! Tests the checker of audit logs.

use jepsen_like::history::{AuditLog, MaintenanceRecord};

use crate::checkers::support::builder::{HistoryBuilder, delete_from, done, found, get, put, txn};

const FIRST: &str = r#"{"revision":2,"user":null,"request":"put","event":"put","key":"k"}"#;
const SECOND: &str = r#"{"revision":3,"user":null,"request":"put","event":"put","key":"x"}"#;

fn example(log: AuditLog) -> HistoryBuilder {
    with_log(HistoryBuilder::default().ok(put("k", "1"), done(2)).ok(put("x", "2"), done(3)), log)
}

fn with_log(example: HistoryBuilder, log: AuditLog) -> HistoryBuilder {
    example.upkeep(MaintenanceRecord::Audit(AuditLog { revision: 3, ..log }))
}

fn logged(excluded: &[&str], lines: &[&str]) -> HistoryBuilder {
    let excluded = excluded.iter().map(ToString::to_string).collect();
    example(AuditLog { excluded, text: lines.join("\n"), ..AuditLog::default() })
}

#[test]
fn a_gap_ends_where_the_member_has_started_after_a_crash() {
    let text = r#"{"event":"gap","first":2,"last":3,"reason":"start"}"#.to_owned();
    let log = AuditLog { has_crashed: true, starts: vec![3], text, ..AuditLog::default() };
    example(log.clone()).is_legal();
    example(AuditLog { has_crashed: false, ..log.clone() }).breaks("audit", "EXACT", &["gap"]);
    example(AuditLog { starts: vec![2], ..log }).breaks("audit", "EXACT", &["gap"]);
}

#[test]
fn a_log_has_the_changes_that_pass_its_filter() {
    logged(&[], &[FIRST, SECOND]).is_legal();
    logged(&["x"], &[FIRST]).is_legal();
    logged(&["x"], &[FIRST, SECOND]).breaks("audit", "TRUE", &[SECOND]);
}

#[test]
fn each_field_of_a_line_is_checked() {
    for (right, wrong) in [
        (":3", ":4"),
        ("null", r#""eve""#),
        (r#""request":"put""#, r#""request":"txn""#),
        (r#""event":"put""#, r#""event":"delete""#),
        (r#""x""#, r#""x","lease":"0000000000000007""#),
    ] {
        logged(&[], &[FIRST, &SECOND.replace(right, wrong)]).breaks("audit", "TRUE", &[wrong]);
    }
}

#[test]
fn a_member_that_never_crashed_has_no_gap_and_no_torn_line() {
    for line in [r#"{"event":"gap","first":3,"last":3,"reason":"start"}"#, &SECOND[..20]] {
        logged(&[], &[FIRST, line]).breaks("audit", "EXACT", &[line]);
    }
}

#[test]
fn a_transaction_that_deletes_a_key_twice_has_a_line_for_each_deletion() {
    let txn = txn([delete_from("k"), put("k", ""), delete_from("k")]);
    let line = |event| {
        format!(r#"{{"revision":3,"user":null,"request":"txn","event":"{event}","key":"k"}}"#)
    };
    let logged = |deletions| {
        let lines = [vec![FIRST.to_owned(), line("put")], vec![line("delete"); deletions]].concat();
        let history = HistoryBuilder::default().ok(put("k", "1"), done(2)).unknown(txn.clone());
        let log = AuditLog { text: lines.join("\n"), ..AuditLog::default() };
        with_log(history.ok(get("k"), found(3, Vec::new())), log)
    };
    logged(1).breaks("audit", "COMPLETE", &["revision 3"]);
    logged(2).is_legal();
    logged(3).breaks("audit", "EXACT", &["delete"]);
}

/// For each guarantee, a history that violates it.
pub(crate) fn falsified() -> Vec<(&'static str, HistoryBuilder)> {
    vec![
        ("TRUE", logged(&[], &[FIRST, &SECOND.replace('x', "y")])),
        ("COMPLETE", logged(&[], &[SECOND])),
        ("EXACT", logged(&[], &[FIRST, FIRST, SECOND])),
    ]
}
