//! Turns a run into the timeline, tables and log of its report page.

mod descriptions;
mod event_table;
mod focus;
mod forwarded_requests;
mod leases;
mod log;
mod member_details;
mod member_table;
mod roles;
mod table_events;
mod timeline;
pub(super) mod turning_point;

use reports::{Diagnostics, Ledger, Section, TableAt, Timeline, Verdict, When, micros};

use super::fault_assumptions;
use super::single_run::profile;
use crate::plan::Plan;
use crate::run::{Judged, Ran};

pub(super) fn tell(plan: &Plan, ran: &Ran, judged: &Judged, accounts: &Ledger) -> Diagnostics {
    let end_us = micros(ran.simulated);
    let found = focus::found(judged, ran);
    let focus = focus::focus(judged, found, end_us);
    let (lanes, left_out) = timeline::of(ran, judged, end_us);
    let mut diagnostics = Diagnostics {
        timeline: Timeline { end_us, lanes },
        left_out,
        profile: Some(profile().to_owned()),
        focus,
        plot: focus.map(|(_, end)| event_table::of(ran, judged, end)).unwrap_or_default(),
        members_then: found.filter(|found| found.noticed_us < end_us).map(|found| TableAt {
            at_us: found.noticed_us,
            table: member_table::table_at(ran, found.noticed_us),
        }),
        members: member_table::table(ran),
        ledger: fault_assumptions::table(accounts),
        statistics: judged.statistics.clone(),
        charts: Vec::new(),
        shrink_command: None,
        shrunk: None,
        sections: sections(ran, judged),
        script: plan.to_string(),
        log: log::around(ran, focus),
    };
    diagnostics.trim();
    diagnostics
}

fn sections(ran: &Ran, judged: &Judged) -> Vec<Section> {
    if judged.verdict != Verdict::Violation {
        return Vec::new();
    }
    let when = judged.findings.first().and_then(|finding| finding.when);
    let when = when.unwrap_or(When::at(micros(ran.simulated)));
    let forwarded = forwarded_requests::of(&ran.history, &judged.witnesses, when.noticed_us);
    member_details::of(ran, judged, when).into_iter().chain(forwarded).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use jepsen_like::history::{LeaseChange, Outcome, Request};

    use super::*;
    use crate::run::{Options, judge, simulate};
    use crate::script::parse;

    pub(super) fn run(lines: &str) -> (Plan, Ran, Judged) {
        let plan = parse("diagnostics", &format!("# A test.\n{lines}")).expect("it is a script");
        let ran = simulate(&plan, 7, &Options::default());
        let judged = judge(&plan, &ran);
        (plan, ran, judged)
    }

    fn column<'a>(table: &'a reports::Table, name: &str) -> Vec<&'a str> {
        let column = table.columns.iter().position(|column| column == name).expect(name);
        table.rows.iter().map(|row| row[column].as_str()).collect()
    }

    #[test]
    fn the_report_shows_evidence_members_and_faults() {
        let (plan, ran, mut judged) = run("duration 3s\nat 1s kill leader\nat 2s restart all");
        let operations = ran.history.operations();
        let witness = operations.list.iter().find(|operation| {
            let is_put = matches!(operation.request, Request::Put(_));
            is_put && operation.call > 1_200_000 && matches!(operation.outcome, Outcome::Ok(_))
        });
        let witness = witness.expect("somebody wrote after the kill");
        judged.witnesses = vec![witness.op];
        let diagnostics = tell(&plan, &ran, &judged, &fault_assumptions::ledger(&plan, &ran));

        assert!(diagnostics.sections.is_empty(), "the run has no violation");
        let plot = diagnostics.plot;
        assert_eq!(plot.actors.len(), 1 + 3 + 1, "{:?}", plot.actors);
        assert!(plot.rows.len() <= 30, "{} rows", plot.rows.len());
        assert!(plot.rows.is_sorted_by_key(|row| row.at_us));
        let witnesses: Vec<u64> =
            plot.rows.iter().filter(|row| row.is_witness).map(|row| row.at_us).collect();
        assert_eq!(Some(witnesses), witness.end.map(|end| vec![witness.call, end]));
        let tells = |column: usize, what: &str| {
            plot.rows.iter().any(|row| row.cells[column].contains(what))
        };
        assert!(tells(4, "killed"), "the fault before: {:?}", plot.rows);
        assert!((1..=3).any(|member| tells(member, "leader of term")), "{:?}", plot.rows);
        let applied = format!("(operation {})", witness.op);
        assert!((1..=3).any(|member| tells(member, &applied)), "{:?}", plot.rows);

        assert_eq!(diagnostics.members.rows.len(), 3);
        for name in ["role", "vote", "last log"] {
            assert!(!column(&diagnostics.members, name).contains(&""), "{name}");
        }
    }

    #[test]
    fn later_findings_stay_out_of_the_table_and_the_focus() {
        let outage = |at: u64| {
            format!(
                "at {at}s kill all\nat {at}s check serves within 1s\nat {}s restart all\n",
                at + 2
            )
        };
        let script = format!("# A test.\nclients 2\nduration 16s\n{}{}", outage(1), outage(7));
        let plan = parse("diagnostics", &script).expect("it is a script");
        let falsified_from = Some(Duration::from_secs(14));
        let ran = simulate(&plan, 7, &Options { falsified_from, ..Options::default() });
        let judged = judge(&plan, &ran);
        assert!(judged.findings.len() >= 3, "{:?}", judged.findings);
        assert!(judged.findings.iter().all(|it| !it.rule.is_empty()), "{:?}", judged.findings);
        let first = judged.findings[0].when.expect("the run knows when it asked");
        let diagnostics = tell(&plan, &ran, &judged, &fault_assumptions::ledger(&plan, &ran));
        assert_eq!(diagnostics.members_then.map(|then| then.at_us), Some(first.noticed_us));
        let witnesses =
            diagnostics.plot.rows.iter().filter(|row| row.is_witness).map(|row| row.at_us);
        assert_eq!(witnesses.collect::<Vec<_>>(), [first.began_us, first.noticed_us]);
    }

    #[test]
    fn the_table_shows_which_leader_proposed_the_end_of_a_lease() {
        let (plan, ran, judged) = run("clients 1\nholders 4\nduration 8s");
        let expiry = leases::lines(&ran.history).find(|line| line.change == LeaseChange::Expired);
        let expiry = expiry.expect("a lease expired");
        let judged = Judged { times: vec![expiry.time], ..judged };
        let plot = tell(&plan, &ran, &judged, &fault_assumptions::ledger(&plan, &ran)).plot;
        let proposal = format!("proposes entry {}", expiry.index);
        let mut rows = plot.rows.iter();
        let column = rows.find_map(|row| row.cells.iter().position(|it| it.contains(&proposal)));
        let proposer = &plot.actors[column.expect("the proposal has a row")];
        assert!(proposer.contains("leader"), "{proposer}");
    }

    /// A failed `check serves` cites no client operation. The report must still show the time of the check in detail,
    /// not the end of the run.
    #[test]
    fn the_report_focuses_on_the_time_of_a_missed_deadline() {
        let (plan, ran, judged) = run(
            "duration 12s\nat 2s kill all\nat 2500ms check serves within 1s\nat 6s restart all",
        );
        let [finding] = &judged.findings[..] else { panic!("{:?}", judged.findings) };
        let when = finding.when.expect("the run knows when it asked");
        let took = when.noticed_us - when.began_us;
        assert!((1_000_000..1_600_000).contains(&took), "it was asked for a second: {when:?}");
        let diagnostics = tell(&plan, &ran, &judged, &fault_assumptions::ledger(&plan, &ran));
        let focus = diagnostics.focus.expect("there is something to look at");
        assert!(focus.0 < when.began_us && when.noticed_us < focus.1, "{focus:?}");
        assert!(focus.1 < diagnostics.timeline.end_us / 2, "{focus:?}");

        assert_eq!(diagnostics.sections[1].title, "Log of member 1");
        assert!(diagnostics.sections.iter().any(|section| section.title == "Forwarded requests"));
        let then = diagnostics.members_then.expect("the run went on");
        assert_eq!(then.at_us, when.noticed_us);
        assert_eq!(column(&then.table, "role"), ["down"; 3]);
        assert!(column(&diagnostics.members, "role").contains(&"leader"));

        let found = diagnostics.plot.actors.iter().position(|actor| actor == "found");
        let found = found.expect("it has a column");
        let rows: Vec<_> = diagnostics.plot.rows.iter().filter(|row| row.is_witness).collect();
        let times: Vec<u64> = rows.iter().map(|row| row.at_us).collect();
        assert_eq!(times, [when.began_us, when.noticed_us]);
        assert!(rows[1].cells[found].starts_with("availability: none of the members"), "{rows:?}");
        let mut cells = diagnostics.plot.rows.iter().flat_map(|row| &row.cells);
        assert!(cells.any(|it| it.contains("killed")), "{:?}", diagnostics.plot.rows);
        assert_eq!(diagnostics.timeline.lanes[0].name, "found");
    }
}
