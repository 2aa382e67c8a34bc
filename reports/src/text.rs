//! The text version of a failure page, for terminals.

use crate::diagnostics::{Diagnostics, Plot};
use crate::record::{Campaign, Finding, Run, Scenario, Verdict, When};
use crate::text_table;

/// Appends formatted text to a string.
macro_rules! put {
    ($out:expr, $($format:tt)*) => {
        std::fmt::Write::write_fmt($out, format_args!($($format)*))
            .expect("writing to a String does not fail")
    };
}
pub(crate) use put;

/// Column width of the event table in characters. Three clients, three members and the faults then fit on a wide
/// terminal.
const PLOT_COLUMN_MAX: usize = 24;

/// Formats a number with thousands separators.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::with_capacity(digits.len() + digits.len() / 3);
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats microseconds as seconds with three decimals.
pub fn seconds(micros: u64) -> String {
    format!("{}.{:03}", micros / 1_000_000, micros / 1_000 % 1_000)
}

/// Describes how long a campaign took.
pub(crate) fn times(campaign: &Campaign) -> String {
    let wall = seconds(campaign.wall_us);
    match campaign.simulated_us() / 1_000_000 {
        0 => format!("{wall} s"),
        simulated => {
            let simulated = grouped(simulated);
            format!("{simulated} simulated seconds in {wall} s on {} threads", campaign.jobs)
        }
    }
}

/// Describes the binary by its commit, build profile and fingerprint. `None` if none of them is known.
pub(crate) fn program(campaign: &Campaign, run: &Run) -> Option<String> {
    let profile = run.story.as_ref().and_then(|diagnostics| diagnostics.profile.as_ref());
    let words = [
        campaign.commit.as_ref().map(|commit| format!("commit {commit}")),
        profile.map(|profile| format!("{profile} profile")),
        campaign.program.as_ref().map(|program| format!("fingerprint {program}")),
    ];
    let known: Vec<String> = words.into_iter().flatten().collect();
    (!known.is_empty()).then(|| known.join(", "))
}

pub(crate) fn time_of(when: When) -> String {
    let When { began_us, noticed_us } = when;
    if began_us < noticed_us {
        format!("from {} s on, noticed at {} s", seconds(began_us), seconds(noticed_us))
    } else {
        format!("at {} s", seconds(noticed_us))
    }
}

/// The findings for text output. The first violation often causes the later ones, so they are omitted. Errors in
/// writing the report are always shown.
pub fn shown_findings(run: &Run) -> impl Iterator<Item = &Finding> {
    let shows_all = run.verdict != Verdict::Violation;
    let later = run.findings.iter().skip(1).filter(move |it| shows_all || it.checker == "report");
    run.findings.first().into_iter().chain(later)
}

/// A note with the number of omitted findings. `None` if all findings are shown.
pub fn omitted_findings(run: &Run) -> Option<String> {
    let later = match run.findings.len() - shown_findings(run).count() {
        0 => return None,
        1 => "1 later finding".to_owned(),
        count => format!("{} later findings", grouped(count as u64)),
    };
    let page = if run.story.is_some() { "the run's HTML page or " } else { "" };
    Some(format!("omitted: {later}, which may follow from the first; see {page}campaign.json"))
}

pub fn failure_text(campaign: &Campaign, scenario: &Scenario, run: &Run) -> String {
    let mut out = String::new();
    put!(&mut out, "{} seed {}: {}\n", scenario.name, run.seed, run.verdict);
    put!(&mut out, "{}\n\n", scenario.about);
    for finding in shown_findings(run) {
        put!(&mut out, "{}: {}\n", finding.checker, finding.message);
        if !finding.rule.is_empty() {
            put!(&mut out, "    broken rule: {}\n", finding.rule);
        }
        if let Some(when) = finding.when {
            put!(&mut out, "    {}\n", time_of(when));
        }
        for line in &finding.details {
            put!(&mut out, "    {line}\n");
        }
    }
    if let Some(note) = omitted_findings(run) {
        put!(&mut out, "\n{note}\n");
    }
    put!(&mut out, "\nreplay: {}\n", run.replay);
    if let Some(program) = program(campaign, run) {
        put!(&mut out, "program: {program}\n");
    }
    if run.simulated_us > 0 {
        put!(
            &mut out,
            "simulated {} s in {} s, event hash {}\n",
            seconds(run.simulated_us),
            seconds(run.wall_us),
            run.digest
        );
    }
    if let Some(diagnostics) = &run.story {
        diagnostics_text(&mut out, diagnostics);
    }
    out
}

fn diagnostics_text(out: &mut String, diagnostics: &Diagnostics) {
    if let Some(shrunk) = &diagnostics.shrunk {
        put!(out, "\nshrunk script: {} with seed {}\n", shrunk.script, shrunk.seed);
        put!(out, "  before: {}\n  after:  {}\n", shrunk.before, shrunk.after);
        if !shrunk.faults.rows.is_empty() {
            text_table::aligned(out, &shrunk.faults);
        }
    } else if let Some(command) = &diagnostics.shrink_command {
        put!(out, "shrink: {command}\n");
    }
    plot(out, &diagnostics.plot);
    if !diagnostics.log.is_empty() {
        out.push_str("\nevents around the finding\n");
        for line in &diagnostics.log {
            put!(out, "  {line}\n");
        }
    }
    for section in &diagnostics.sections {
        put!(out, "\n{}\n", section.title.to_lowercase());
        text_table::aligned(out, &section.table);
        put!(out, "  {}\n", section.note);
    }
    if let Some(then) = &diagnostics.members_then {
        put!(out, "\nmembers at {} s, at the time of the finding\n", seconds(then.at_us));
        text_table::aligned(out, &then.table);
    }
    text_table::titled(out, "members at the end", &diagnostics.members);
    text_table::titled(out, "assumptions of this run", &diagnostics.ledger);
    if !diagnostics.statistics.is_empty() {
        out.push_str("\nstatistics\n");
        for (name, value) in &diagnostics.statistics {
            put!(out, "  {name}: {value}\n");
        }
    }
    if !diagnostics.script.is_empty() {
        put!(out, "\nthe run as a script\n\n{}", diagnostics.script);
    }
}

fn plot(out: &mut String, plot: &Plot) {
    if plot.rows.is_empty() {
        return;
    }
    out.push_str("\nevents that led to the finding (seconds; * marks evidence)\n");
    let head = [String::new(), "time".to_owned()].into_iter().chain(plot.actors.iter().cloned());
    let rows = plot.rows.iter().map(|row| {
        let mark = if row.is_witness { "*" } else { "" };
        [mark.to_owned(), seconds(row.at_us)].into_iter().chain(row.cells.iter().cloned()).collect()
    });
    let lines: Vec<Vec<String>> = std::iter::once(head.collect()).chain(rows).collect();
    text_table::wrapped(out, &lines, PLOT_COLUMN_MAX);
    if plot.left_out > 0 {
        put!(out, "  ({} other events near it are left out)\n", plot.left_out);
    }
}

#[cfg(test)]
mod tests {
    use super::{grouped, seconds};

    #[test]
    fn numbers_get_thousands_separators() {
        assert_eq!(grouped(0), "0");
        assert_eq!(grouped(999), "999");
        assert_eq!(grouped(1_000), "1,000");
        assert_eq!(grouped(12_345_678), "12,345,678");
    }

    #[test]
    fn micros_become_seconds() {
        assert_eq!(seconds(12_377_999), "12.377");
        assert_eq!(seconds(5_000), "0.005");
    }
}
