//! Tests that the reference page of the scenario language lists every word, and that its examples parse.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use scenarios::plan::{Counter, Mistake, Mix};
use scenarios::script::{parse, selection_words, setting_words};
use scenarios::step::{StepKind, Trigger};
use sim::disk::Call;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn page() -> String {
    fs::read_to_string(root().join("docs/reference/scenario-language.md")).expect("the page exists")
}

/// Returns each table row's keyword and the examples in its last cell, joined by newlines.
fn rows(page: &str) -> Vec<(&str, String)> {
    page.lines()
        .filter_map(|line| line.strip_prefix("| `")?.strip_suffix("` |"))
        .filter_map(|row| {
            let (word, rest) = row.split_once('`')?;
            let example = rest.rsplit_once(" | `")?.1;
            let code: Vec<&str> = example.split('`').step_by(2).collect();
            Some((word, code.join("\n")))
        })
        .collect()
}

#[test]
fn every_example_parses() {
    let page = page();
    let rows = rows(&page);
    assert!(rows.len() > 50, "only {} examples were found", rows.len());
    for (word, example) in rows {
        let script = format!("# An example.\n{example}\n");
        let parsed = parse("example", &script);
        assert!(parsed.is_ok(), "the example of `{word}`, `{example}`: {:?}", parsed.err());
        assert!(example.contains(word), "the example of `{word}` is `{example}`");
    }
}

#[test]
fn every_word_of_the_scripts_has_a_row() {
    let page = page();
    let known: BTreeSet<&str> = page
        .lines()
        .filter_map(|line| Some(line.strip_prefix("| `")?.split_once('`')?.0))
        .flat_map(|words| [words, words.split(' ').next().unwrap_or(words)])
        .collect();
    let scripts = fs::read_dir(root().join("scenarios/scripts")).expect("the scripts exist");
    for script in scripts {
        let path = script.expect("the folder can be read").path();
        let text = fs::read_to_string(&path).expect("a script can be read");
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let mut words = line.split_whitespace();
            let word = match words.next() {
                Some("at" | "check") => words.nth(usize::from(line.starts_with("at"))),
                word => word,
            };
            let Some(word) = word else { continue };
            assert!(known.contains(word), "{}: `{word}` has no row", path.display());
        }
    }
}

#[test]
fn every_setting_has_an_example() {
    let page = page();
    let rows = rows(&page);
    for word in setting_words() {
        assert!(rows.iter().any(|(known, _)| *known == word), "`{word}` has no row");
    }
}

#[test]
fn every_selection_is_listed_and_its_examples_parse() {
    let page = page();
    let section = page.split("\n## ").find(|section| section.starts_with("Members in a step"));
    let rows = section.expect("the section exists").lines().filter(|line| line.starts_with("| `"));
    let mut words = BTreeSet::new();
    for row in rows {
        let (examples, _) = row.split_once(" | ").expect("a row has two cells");
        for example in code_spans(examples) {
            let parsed = parse("example", &format!("# An example.\nat 1s kill {example}\n"));
            assert!(parsed.is_ok(), "`{example}`: {:?}", parsed.err());
            let mut parts = example.split(' ');
            words.extend(parts.clone().find(|word| *word == "except").or(parts.next()));
        }
    }
    for word in selection_words().chain(["except"]) {
        assert!(words.contains(word), "`{word}` has no example");
    }
}

fn code_spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

#[test]
fn counters_mixes_and_disk_calls_are_listed() {
    let page = page();
    let names = Counter::ALL.map(Counter::name).into_iter();
    let names = names.chain(Mix::NAMED.map(|(name, _)| name)).chain(Call::ALL.map(Call::name));
    let names = names.chain(Trigger::ALL.iter().map(|trigger| trigger.name()));
    let names = names.chain(Mistake::ALL.iter().map(|mistake| mistake.name()));
    let steps = StepKind::all().map(StepKind::name).filter(|name| *name != "check");
    for name in names.chain(steps) {
        assert!(page.contains(&format!("`{name}`")), "`{name}` is missing");
    }
}

#[test]
fn the_simulator_accepts_the_steps_that_it_shares_with_real_clusters() {
    let script = include_str!("../../../jepsen-like/schedules/every-shared-step.txt");
    assert_eq!(parse("shared", script).map(|plan| plan.steps.len()), Ok(11));
}
