//! Writes the results of a campaign as JUnit XML for CI systems.

use maud::{Markup, PreEscaped, html};

use crate::html::without_controls;
use crate::record::{Campaign, Run, Scenario, Verdict};
use crate::text::seconds;

/// Returns one suite per scenario with one case per seed, and a suite about the whole campaign.
///
/// A violation becomes a JUnit failure, a harness error becomes an error, and an inconclusive run becomes a skipped
/// case. CI systems show skipped cases as green. So if the whole campaign is inconclusive, an extra case fails.
pub fn junit(campaign: &Campaign) -> String {
    let document = html! {
        (PreEscaped("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n"))
        testsuites name=(campaign.title) time=(seconds(campaign.wall_us)) {
            @for scenario in &campaign.scenarios { "\n" (suite(scenario)) }
            "\n" (whole(campaign))
        }
        "\n"
    };
    without_controls(&document.0)
}

fn suite(scenario: &Scenario) -> Markup {
    let count = |verdict| scenario.runs.iter().filter(|run| run.verdict == verdict).count();
    html! {
        testsuite name=(scenario.name) tests=(scenario.runs.len()) failures=(count(Verdict::Violation))
            errors=(count(Verdict::HarnessError)) skipped=(count(Verdict::Inconclusive)) {
            @for run in &scenario.runs { "\n" (case(scenario, run)) }
        }
    }
}

/// The test suite for the campaign as a whole. It has one case for each required minimum count, such as the number of
/// crashes, and one case for the verdict.
fn whole(campaign: &Campaign) -> Markup {
    let floors = campaign.floors.iter().map(|minimum| {
        let missed = format!("{} of at least {}", minimum.reached, minimum.needed);
        (minimum.name.as_str(), (!minimum.holds()).then_some(missed))
    });
    let is_inconclusive = campaign.verdict == Verdict::Inconclusive;
    let words =
        "too few runs, too many of them inconclusive, or a required minimum was not reached";
    let verdict = is_inconclusive.then(|| format!("{}: {words}", campaign.verdict));
    let cases: Vec<(&str, Option<String>)> = floors.chain([("enough happened", verdict)]).collect();
    let failures = cases.iter().filter(|(_, missed)| missed.is_some()).count();
    html! {
        testsuite name="whole campaign" tests=(cases.len()) failures=(failures) errors="0" skipped="0" {
            @for (name, missed) in &cases {
                "\n"
                testcase classname="whole campaign" name=(name) {
                    @if let Some(missed) = missed { failure message=(missed) { (missed) } }
                }
            }
        }
    }
}

fn case(scenario: &Scenario, run: &Run) -> Markup {
    let message = run.findings.first().map_or("", |finding| finding.message.as_str());
    let details = html! {
        @for finding in &run.findings { (finding.checker) ": " (finding.message) "\n" }
        "replay: " (run.replay)
    };
    html! {
        testcase classname=(scenario.name) name={ "seed " (run.seed) } time=(seconds(run.wall_us)) {
            @match run.verdict {
                Verdict::Pass => {},
                Verdict::Violation => failure message=(message) { (details) },
                Verdict::HarnessError => error message=(message) { (details) },
                Verdict::Inconclusive => skipped message=(message) { (details) },
            }
        }
    }
}
