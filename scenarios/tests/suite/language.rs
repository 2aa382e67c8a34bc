//! Tests that the reference page of the scenario language lists every word, and that its examples parse.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use scenarios::plan::{Counter, Mix};
use scenarios::script::parse;
use scenarios::step::StepKind;
use sim::disk::Call;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn page() -> String {
    fs::read_to_string(root().join("docs/scenarios.md")).expect("the page exists")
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
fn counters_mixes_and_disk_calls_are_listed() {
    let page = page();
    let names = Counter::ALL.map(Counter::name).into_iter();
    let names = names.chain(Mix::NAMED.map(|(name, _)| name)).chain(Call::ALL.map(Call::name));
    let steps = StepKind::all().map(StepKind::name).filter(|name| *name != "check");
    for name in names.chain(steps) {
        assert!(page.contains(&format!("`{name}`")), "`{name}` is missing");
    }
}
