//! The pages of a campaign that contains every kind of verdict and event.

use reports::{
    Bar, Campaign, Counts, Coverage, Diagnostics, Finding, Lane, LaneGroup, Ledger, Mark,
    MinimumCount, Plot, PlotRow, Run, Scenario, Table, TableAt, Timeline, Tone, Verdict, When,
    failure_page, failure_text, index_page, index_text, junit,
};

/// The label is the beginning of the title.
fn bar(from_us: u64, to_us: Option<u64>, tone: Tone, text: &str) -> Bar {
    Bar { from_us, to_us, tone, label: text.chars().take(7).collect(), title: text.to_owned() }
}

fn lane(group: LaneGroup, name: &str, bars: Vec<Bar>, marks: Vec<Mark>) -> Lane {
    Lane { group, name: name.to_owned(), bars, marks }
}

fn table<const N: usize>(columns: [&str; N], rows: &[[&str; N]]) -> Table {
    let cells = |row: &[&str; N]| row.map(str::to_owned).into();
    Table { columns: cells(&columns), rows: rows.iter().map(cells).collect() }
}

fn diagnostics() -> Diagnostics {
    let mark = |at_us, tone, title: &str| Mark { at_us, tone, title: title.to_owned() };
    let lanes = vec![
        lane(
            LaneGroup::Fault,
            "network",
            vec![bar(2_000_000, Some(9_000_000), Tone::Fault, "partition {1} {2 3}")],
            vec![],
        ),
        lane(
            LaneGroup::Member,
            "member 1",
            vec![
                bar(0, Some(4_000_000), Tone::Leader, "leader of term 1"),
                bar(4_000_000, Some(12_000_000), Tone::Down, "killed"),
            ],
            vec![mark(5_000, Tone::Quiet, "started")],
        ),
        lane(
            LaneGroup::Client,
            "client 1",
            vec![
                bar(2_100_000, Some(2_110_000), Tone::Good, "put a = <1> & \"2\""),
                bar(2_120_000, None, Tone::Unknown, "put b"),
                bar(2_410_000, Some(2_419_000), Tone::Witness, "range a -> rev 167"),
            ],
            vec![],
        ),
        lane(
            LaneGroup::Watch,
            "watch 1",
            vec![],
            vec![mark(2_111_000, Tone::Event, "put a"), mark(2_500_000, Tone::Witness, "gap")],
        ),
    ];
    Diagnostics {
        timeline: Timeline { end_us: 12_000_000, lanes },
        focus: Some((2_000_000, 2_600_000)),
        profile: Some("dev".into()),
        left_out: vec!["<watches> without a lane (3)".into()],
        plot: plot(),
        members: table(["member", "term"], &[["1", "4"], ["2 <x>", "4"]]),
        ledger: table(
            ["relied on", "limit", "in this run"],
            &[["disks keep <all>", "always", "1 lost"]],
        ),
        statistics: vec![("operations".into(), "3".into())],
        script: "members 3\nat 2s partition {1} {2 3}\n".into(),
        log: vec!["2.100 client 1 put a".into()],
        ..Diagnostics::default()
    }
}

fn plot() -> Plot {
    let row = |at_us, is_witness, cells: [&str; 3]| PlotRow {
        at_us,
        is_witness,
        cells: cells.map(str::to_owned).into(),
    };
    Plot {
        actors: vec!["client 1".into(), "member 1 (leader of term 1)".into(), "faults".into()],
        rows: vec![
            row(2_000_000, false, ["", "", "begin: partition {1} {2 3}"]),
            row(2_410_000, true, ["get(<a>) -> member 1", "", ""]),
        ],
        left_out: 7,
    }
}

fn campaign() -> Campaign {
    let run = |seed, verdict, diagnostics| Run {
        seed,
        verdict,
        counts: Counts { operations: 1_234, acknowledged: 100, ..Counts::default() },
        simulated_us: 12_000_000,
        wall_us: 60_000,
        digest: "00ff/12".into(),
        replay: format!("cargo sim -- run stale-read --seed {seed}"),
        findings: match verdict {
            Verdict::Pass => vec![],
            _ => vec![Finding {
                checker: "strict serializability".into(),
                rule: "A rule.".into(),
                message: "get(k3) returned revision 167 < 168 & more".into(),
                details: vec!["client 1 \u{1b}[31mput a".into()],
                when: None,
            }],
        },
        spared: [("kill".into(), [(format!("<member> 1{seed} was down"), seed + 1)].into())].into(),
        ledger: (seed < 3).then(|| Ledger {
            counts: [("kills <all>".to_owned(), 2_000 + seed)].into(),
            limits: [("ppm".to_owned(), 52 - seed)].into(),
        }),
        story: diagnostics,
        ..Run::default()
    };
    Campaign {
        title: "scripted".into(),
        command: "cargo sim".into(),
        commit: Some("abc123".into()),
        program: Some("00<ff".into()),
        verdict: Verdict::Violation,
        wall_us: 120_000,
        jobs: 2,
        floors: vec![MinimumCount { name: "crashes".into(), reached: 1, needed: 2 }],
        coverage: vec![
            Coverage { group: "fault".into(), name: "kill".into(), runs: 2, times: 5 },
            Coverage { group: "state".into(), name: "two <leaders>".into(), runs: 0, times: 0 },
        ],
        scenarios: vec![Scenario {
            name: "stale-read".into(),
            about: "A deposed leader must not answer.".into(),
            runs: vec![
                run(0, Verdict::Pass, None),
                run(1, Verdict::Violation, Some(diagnostics())),
                run(2, Verdict::Inconclusive, None),
                run(3, Verdict::HarnessError, None),
            ],
        }],
    }
}

/// The HTML page and the text page of the run that has a violation.
fn failure_pages(campaign: &Campaign) -> (String, String) {
    let scenario = &campaign.scenarios[0];
    let run = &scenario.runs[1];
    (failure_page(campaign, scenario, run), failure_text(campaign, scenario, run))
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing in\n{text}");
    }
}

/// Asserts that all elements are closed in the right order.
fn assert_balanced(page: &str) {
    let mut open: Vec<&str> = Vec::new();
    for piece in page.split('<').skip(1) {
        let (tag, _) = piece.split_once('>').expect("a tag ends");
        let name = tag.trim_start_matches('/').split([' ', '\n']).next().expect("a tag has a name");
        if tag.starts_with(['!', '?']) || tag.ends_with('/') || name == "meta" {
            continue;
        }
        if tag.starts_with('/') {
            assert_eq!(open.pop(), Some(name), "</{name}> closes something else");
        } else {
            open.push(name);
        }
    }
    assert!(open.is_empty(), "{open:?} stay open");
}

#[test]
fn every_page_is_well_formed_and_needs_no_network() {
    let campaign = campaign();
    for page in [index_page(&campaign), failure_pages(&campaign).0, junit(&campaign)] {
        assert_balanced(&page);
        let outside = page.replace("http://www.w3.org/2000/svg", "");
        assert!(!outside.contains("http"), "a page refers to the outside");
        assert!(!page.contains("<script"), "a page has a script");
        assert!(!page.contains('\u{1b}'), "a control character got through");
    }
}

#[test]
fn the_index_links_the_failures_that_have_a_page() {
    let page = index_page(&campaign());
    assert!(page.contains("href=\"stale-read-1.html\""));
    assert!(!page.contains("href=\"stale-read-2.html\""));
    assert!(page.contains("cargo sim -- run stale-read --seed 3"));
}

#[test]
fn unreached_coverage_items_are_listed_first() {
    let page = index_page(&campaign());
    let place = |text: &str| page.find(text).unwrap_or_else(|| panic!("{text} is missing"));
    assert!(place("two &lt;leaders&gt;") < place("<td>kill "));
    assert!(place("never</span>") < place("<td>kill "));
}

#[test]
fn the_page_of_a_failure_leads_with_verdict_and_replay() {
    let (page, _) = failure_pages(&campaign());
    let place = |text: &str| page.find(text).unwrap_or_else(|| panic!("{text} is missing"));
    let order = [
        "get(k3) returned revision 167 &lt; 168 &amp; more",
        "cargo sim -- run stale-read --seed 1",
        "commit abc123, dev profile, fingerprint 00&lt;ff",
        "Events that led to the finding",
        "<tr class=\"seen\"><td class=\"number\">2.410</td><td>get(&lt;a&gt;) -&gt; member 1</td>",
        "Left out: other events near it (7)",
        "<svg",
        "Members at the end",
        "partition {1} {2 3}\n",
    ];
    assert!(order.map(place).is_sorted());
}

#[test]
fn the_text_report_contains_verdict_replay_events_and_members() {
    let (_, text) = failure_pages(&campaign());
    let plot = [
        "     time   client 1              member 1 (leader of term  faults",
        "                                  1)",
        "     2.000                                                  begin: partition {1} {2",
        "                                                            3}",
        "  *  2.410  get(<a>) -> member 1",
        "  (7 other events near it are left out)",
    ];
    assert!(text.contains(&plot.join("\n")), "the table of events differs in\n{text}");
    assert_contains(
        &text,
        &[
            "VIOLATION",
            "program: commit abc123, dev profile, fingerprint 00<ff",
            "replay: cargo sim",
            "member  term",
            "2 <x>   4",
            "members 3",
        ],
    );
}

#[test]
fn verdicts_map_to_junit_failures_errors_and_skips() {
    let xml = junit(&campaign());
    assert!(xml.contains("tests=\"4\" failures=\"1\" errors=\"1\" skipped=\"1\""));
}

#[test]
fn junit_is_never_green_when_too_little_happened() {
    let mut campaign = campaign();
    let failures = |campaign: &Campaign| junit(campaign).matches("<failure").count();
    campaign.scenarios.clear();
    campaign.floors = vec![MinimumCount { name: "crashes".to_owned(), reached: 3, needed: 3 }];
    campaign.verdict = Verdict::Pass;
    assert_eq!(failures(&campaign), 0);
    campaign.verdict = Verdict::Inconclusive;
    assert_eq!(failures(&campaign), 1);
    campaign.floors[0].needed = 4;
    assert_eq!(failures(&campaign), 2);
    assert!(junit(&campaign).contains("name=\"crashes\"><failure message=\"3 of at least 4\""));
    assert!(junit(&campaign).contains("tests=\"2\" failures=\"2\""));
}

#[test]
fn records_survive_json() {
    let campaign = campaign();
    let json = serde_json::to_string(&campaign).unwrap();
    assert_eq!(serde_json::from_str::<Campaign>(&json).unwrap(), campaign);
}

/// Faults that overlap in one lane are drawn in separate rows, so that all are visible.
#[test]
fn overlapping_faults_are_drawn_in_separate_rows() {
    let cut =
        |from: u64, to: u64, text| bar(from * 1_000_000, Some(to * 1_000_000), Tone::Fault, text);
    let mut diagnostics = Diagnostics { focus: None, ..diagnostics() };
    diagnostics.timeline.lanes[0].bars = vec![cut(1, 9, "cut one"), cut(2, 8, "cut two")];
    diagnostics.timeline.lanes[0].bars.extend((0..9).map(|_| cut(3, 4, "delay")));
    let (page, _) = pages_with(diagnostics);
    let top = |text: &str| {
        let end = page.find(&format!("<title>{text}")).expect("the bar is drawn");
        let (_, rest) = page[..end].rsplit_once(" y=\"").expect("the bar has a y coordinate");
        rest.split('"').next().map(str::to_owned)
    };
    assert_ne!(top("cut one"), top("cut two"));
    assert!(page.contains(">network, 5 more</text>"), "bars without a free row are counted");
    assert!(page.contains(">cut two</text>"), "the second bar has its label");
}

#[test]
fn the_index_sums_the_faults_of_all_runs() {
    let page = index_page(&campaign());
    let row = |what, runs, times| {
        format!(
            "<tr><td>{what}</td><td class=\"number\">{runs}</td><td class=\"number\">{times}</td>"
        )
    };
    assert!(page.contains(&row("kills &lt;all&gt;", 3, "6,003")));
    assert!(page.contains(&row("ppm", 3, "at most 52")));
    assert!(page.contains("1 runs kept no accounts"));
}

/// Some findings, such as a lack of availability, have no single event as evidence. The page shows their time instead.
#[test]
fn reports_show_the_time_of_a_finding() {
    let mut campaign = campaign();
    let run = &mut campaign.scenarios[0].runs[1];
    run.findings[0].when = Some(When { began_us: 2_000_000, noticed_us: 5_010_000 });
    let table = table(["member", "role"], &[["1", "down"]]);
    let diagnostics = run.story.as_mut().expect("a failed run has details");
    diagnostics.members_then = Some(TableAt { at_us: 5_010_000, table });
    let found = bar(2_000_000, Some(5_010_000), Tone::Witness, "availability: nobody serves");

    diagnostics.timeline.lanes.insert(0, lane(LaneGroup::Finding, "found", vec![found], vec![]));
    let (page, text) = failure_pages(&campaign);
    assert_balanced(&page);
    let when = "from 2.000 s on, noticed at 5.010 s";
    assert_contains(&page, &[when, "Members at 5.010 s, at the time of the finding"]);
    assert_contains(&text, &[when, "members at 5.010 s, at the time of the finding"]);
    assert!(page.contains(">found</text>") && page.contains("availability: nobody serves"));
    let scenario = &campaign.scenarios[0];
    let old = &scenario.runs[2];
    assert!(!failure_text(&campaign, scenario, old).contains("noticed"));
    // Records from older versions lack the field `when` and must still be readable.
    let json = serde_json::to_string(&old.findings).unwrap();
    assert!(!json.contains("when"), "{json}");
    assert_eq!(serde_json::from_str::<Vec<Finding>>(&json).unwrap(), old.findings);
}

#[test]
fn the_index_sums_up_which_steps_did_nothing() {
    let mut campaign = campaign();
    campaign.scenarios[0].runs[2].spared.clear();
    let page = index_page(&campaign);
    assert!(page.contains(
        "<td class=\"name\">kill</td><td>&lt;member&gt; N was down</td>\
         <td class=\"number\">3</td><td class=\"number\">7</td>"
    ));
    let text = index_text(&campaign);
    assert_contains(
        &text,
        &[
            "scripted: VIOLATION",
            "commit abc123\nprogram 00<ff\n",
            "crashes  1        2         TOO FEW",
            "stale-read  VIOLATION  4      4,936",
            "state  two <leaders>  never  0",
            "  step  why                  runs  times\n  kill  <member> N was down  3     7\n",
            "stale-read seed 3: harness error",
        ],
    );
    campaign.scenarios[0].runs.iter_mut().for_each(|run| run.spared.clear());
    assert!(!index_page(&campaign).contains("did nothing"));
    assert!(!index_text(&campaign).contains("did nothing"));
}

#[test]
fn a_truncated_failure_list_keeps_runs_with_a_page() {
    let mut campaign = campaign();
    let runs = &mut campaign.scenarios[0].runs;
    let failed = runs[3].clone();
    runs.extend((10..1_000).map(|seed| Run { seed, ..failed.clone() }));
    runs.push(Run { seed: 1_000, story: Some(diagnostics()), ..failed });
    let page = index_page(&campaign);
    assert!(page.contains("stale-read-1.html") && page.contains("stale-read-1000.html"));
    assert!(page.contains("Left out: further runs that did not pass (694)"));
    assert!(page.len() < 200_000, "{} bytes", page.len());
}

#[test]
fn a_failure_page_states_the_broken_rule_and_folds_later_findings() {
    let mut campaign = campaign();
    assert!(!failure_pages(&campaign).0.contains("<details"), "a single finding is not folded");

    let findings = &mut campaign.scenarios[0].runs[1].findings;
    findings[0].rule = "Reads are <never> stale.".into();
    findings.push(Finding::new("watch", "an event is missing".into()));
    findings.push(Finding::new("convergence", "the digests differ".into()));
    let page = failure_pages(&campaign).0;
    assert_balanced(&page);

    let (before, rest) = page.split_once("<details>").expect("later findings are folded");
    let (folded, after) = rest.split_once("</details>").expect("the folded part ends");
    let rule = "<b>strict serializability</b>. Broken rule: Reads are &lt;never&gt; stale.</p>";
    assert!(before.contains(rule), "{before}");
    assert!(before.contains("get(k3) returned revision 167"), "{before}");
    assert!(folded.starts_with("<summary>2 later findings"), "{folded}");
    for message in ["an event is missing", "the digests differ"] {
        assert!(folded.contains(message), "{message:?} is missing in\n{folded}");
        assert_eq!(page.matches(message).count(), 1, "{message:?} also appears unfolded");
    }
    assert!(!folded.contains("Broken rule"), "these findings have no rule");
    assert!(after.contains("cargo sim -- run stale-read --seed 1"), "the replay stays visible");
}

#[test]
fn a_text_page_omits_later_findings_and_says_where_they_are() {
    let campaign = campaign();
    let scenario = &campaign.scenarios[0];
    let mut run = scenario.runs[1].clone();
    assert!(!failure_text(&campaign, scenario, &run).contains("later finding"));

    for count in ["omitted: 1 later finding,", "omitted: 2 later findings,"] {
        run.findings.push(Finding::new("watch", "an event is missing".into()));
        let text = failure_text(&campaign, scenario, &run);
        assert_contains(
            &text,
            &["get(k3) returned revision 167", count, "HTML page or campaign.json"],
        );
        assert!(!text.contains("an event is missing"), "{text}");
    }

    run.story = None;
    let note = reports::omitted_findings(&run).expect("there are later findings");
    assert!(note.ends_with("see campaign.json"), "a run without a diagnostics has no page: {note}");
}

#[test]
fn a_text_page_shows_independent_findings() {
    let campaign = campaign();
    let scenario = &campaign.scenarios[0];
    for (verdict, checker) in [(Verdict::Violation, "report"), (Verdict::Inconclusive, "watch")] {
        let mut run = Run { verdict, ..scenario.runs[1].clone() };
        run.findings.push(Finding::new(checker, "another cause".into()));
        let text = failure_text(&campaign, scenario, &run);
        assert!(text.contains("another cause") && !text.contains("later finding"), "{text}");
    }
}

/// The HTML page and the text page of a failed run with these diagnostics.
fn pages_with(diagnostics: Diagnostics) -> (String, String) {
    let mut campaign = campaign();
    campaign.scenarios[0].runs[1].story = Some(diagnostics);
    failure_pages(&campaign)
}

#[test]
fn the_link_to_a_shrunk_script_is_always_a_relative_path() {
    let shrunk = reports::Shrunk {
        script: "data:\"<x>".into(),
        seed: 4,
        before: "<many>".into(),
        after: "<few>".into(),
        faults: table(["fault"], &[["kill <9>"]]),
    };
    let (page, text) = pages_with(Diagnostics { shrunk: Some(shrunk), ..diagnostics() });
    assert_balanced(&page);
    assert!(page.contains("href=\"./data:&quot;&lt;x&gt;\""), "{page}");
    assert!(page.contains("kill &lt;9&gt;") && text.contains("kill <9>"), "{text}");
}

#[test]
fn sections_appear_as_text_on_both_pages() {
    let table = table(["event"], &[["<cell>"]]);
    let section = reports::Section { title: "<name>".into(), note: "<note>".into(), table };
    let (page, text) = pages_with(Diagnostics { sections: vec![section], ..diagnostics() });
    for word in ["name", "note", "cell"] {
        assert!(page.contains(&format!("&lt;{word}&gt;")), "{page}");
        assert!(text.contains(&format!("<{word}>")), "{text}");
    }
}
