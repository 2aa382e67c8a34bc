//! Tests `cargo sim` as a process: its exit codes, and its files after it was stopped or killed.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use jepsen_like::history::Writer;
use reports::Results;
use scenarios::campaign::find;

use crate::support::{folder, run_plan};

/// The arguments for a campaign of very short runs. It has so many seeds that it is still running when a test stops it.
const MANY: [&str; 4] = ["scripted", "single-member", "--seeds", "0..100000"];

fn command(folder: &Path, words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_scenarios"));
    command.arg("--report-dir").arg(folder).args(["--jobs", "2"]).args(words);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn done(folder: &Path, words: &[&str]) -> Output {
    command(folder, words).output().expect("the program starts")
}

/// Checks the exit code of a command, and returns its standard output.
#[track_caller]
fn exits(code: i32, folder: &Path, words: &[&str]) -> String {
    let output = done(folder, words);
    let said = text(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{words:?}: {said}{}", text(&output.stderr));
    said
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("it prints text")
}

/// Starts a campaign and returns when it has written a few results.
fn under_way(folder: &Path, words: &[&str]) -> Child {
    let child = command(folder, words).spawn().expect("the program starts");
    let begin = Instant::now();
    while runs(&folder.join("results.jsonl")) < 2 {
        assert!(begin.elapsed() < Duration::from_secs(120), "the campaign writes no results");
        thread::sleep(Duration::from_millis(20));
    }
    child
}

/// The number of runs in a file that is being written.
fn runs(path: &Path) -> usize {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().filter(|line| line.starts_with("{\"run\"")).count()
}

/// Sends a signal to a campaign, and returns its exit code and its standard output.
fn stop(signal: &str, child: Child) -> (Option<i32>, String) {
    let sent = Command::new("kill").args([signal, &child.id().to_string()]).status();
    assert!(sent.expect("there is `kill`").success());
    let output = child.wait_with_output().expect("it ends");
    (output.status.code(), text(&output.stdout))
}

#[test]
fn a_campaign_stopped_by_a_signal_writes_its_report() {
    for signal in ["-INT", "-TERM"] {
        let folder = folder(&format!("stopped{signal}"));
        let (code, said) = stop(signal, under_way(&folder, &MANY));
        assert_eq!(code, Some(2), "{said}");
        assert!(said.contains("runs that were asked for") && said.contains("TOO FEW"), "{said}");
        assert!(folder.join("index.html").exists() && folder.join("junit.xml").exists());
        assert_eq!(Results::read(&folder.join("results.jsonl")).unwrap().wall_us, None);
    }
}

#[test]
fn an_unlimited_soak_counts_as_complete_after_a_signal() {
    let folder = folder("soak");
    let (code, said) = stop("-TERM", under_way(&folder, &["soak", "--base-seed", "0"]));
    assert!(!said.contains("asked for"), "{said}");
    assert!(Results::read(&folder.join("results.jsonl")).unwrap().wall_us.is_some());
    // After so few runs, the campaign may miss its minimum counts, which makes it inconclusive.
    let expected = if said.contains("\npass: report in") { 0 } else { 2 };
    assert_eq!(code, Some(expected), "{said}");
}

#[test]
fn later_commands_keep_the_results_of_a_killed_campaign() {
    let folder = folder("killed");
    let mut child = under_way(&folder, &MANY);
    child.kill().expect("it runs");
    child.wait().expect("it was killed");
    let results = folder.join("results.jsonl");
    let found = runs(&results);
    exits(0, &folder, &["run", "single-member", "--seed", "0"]);
    assert_eq!(runs(&results), found, "a replay has touched the results");
    let next = done(&folder, &["scripted", "single-member", "--seeds", "0..1"]);
    let aside = folder.join("results.unfinished-1.jsonl");
    let hint = text(&next.stderr);
    assert!(hint.contains(&format!("merge {}", aside.display())), "{hint}");
    assert_eq!((runs(&results), runs(&aside)), (1, found));
    let pages = folder.join("unfinished");
    let said = exits(2, &pages, &["merge", &aside.to_string_lossy()]);
    assert!(said.contains("of the runs themselves"), "{said}");
    assert!(pages.join("index.html").exists());
}

#[test]
fn a_history_is_judged_as_its_run_was() {
    let folder = folder("judge");
    let path = folder.join("swarm-2.jsonl");
    let plan = find("swarm").expect("it is there").plan(2);
    let ran = run_plan(&plan, 2);
    let mut writer = Writer::new(Vec::new());
    writer.write_all(&ran.history).expect("writing to a Vec does not fail");
    let whole = writer.finish().expect("flushing a Vec does not fail");
    let judge = |bytes: &[u8]| {
        fs::write(&path, bytes).expect("the folder is writable");
        let output = done(&folder, &["judge", &path.to_string_lossy()]);
        (output.status.code(), text(&output.stdout) + &text(&output.stderr))
    };
    let (code, said) = judge(&whole);
    assert_eq!(code, Some(0), "{said}");
    assert_eq!(judge(b"").0, Some(2));
    let third = whole.split_inclusive(|byte| *byte == b'\n').take(2).map(<[u8]>::len).sum();
    for junk in [&b"{\"what\":1}\n"[..], b"{\"invoke\":\"\xff\"}\n", b"\xff\n", b"{\n"] {
        let (code, said) = judge(&[&whole[..third], junk, &whole[third..]].concat());
        assert_eq!(code, Some(4), "{said}");
        assert!(said.contains(&format!("error: {}:3:", path.display())), "{said}");
        assert_eq!(said.lines().count(), 1, "{said}");
    }
}

fn script(folder: &Path, lines: &str) -> String {
    let path = folder.join("own.txt");
    fs::write(&path, format!("# A test.\n{lines}\n")).expect("the folder is writable");
    path.display().to_string()
}

#[test]
fn a_run_can_be_named_with_its_seed() {
    let folder = folder("named");
    let shown = |words: &[&str]| text(&done(&folder, words).stdout);
    assert_eq!(shown(&["show", "swarm:7"]), shown(&["show", "swarm", "--seed", "7"]));
    assert_ne!(shown(&["show", "swarm:7"]), shown(&["show", "swarm"]));
    assert!(shown(&["determinism", "single-member:7"]).contains("1 runs, each twice"));
    assert!(shown(&["scripted", "single-member:7"]).contains(" 1 seed"));
    done(&folder, &["check", "--budget", "1s", "--base-seed", "0", "single-member:7"]);
    let results = fs::read_to_string(folder.join("results.jsonl")).unwrap();
    assert!(results.contains("run single-member --seed 7"), "{results}");
}

#[test]
fn a_typo_has_the_exit_code_of_invalid_input() {
    let folder = folder("typo");
    let output = done(&folder, &["run", &script(&folder, "at 1s kill leadre")]);
    assert_eq!(output.status.code(), Some(4));
    assert!(text(&output.stderr).ends_with("did you mean `leader`?\n"));
    for words in [["run", "--sead"], ["judge", "missing.jsonl"], ["merge", "missing.jsonl"]] {
        exits(4, &folder, &words);
    }
}

#[test]
fn the_verbose_log_names_members_and_omits_libraries() {
    let folder = folder("verbose");
    let own = script(&folder, "clients 1\nduration 2s\nat 1s kill 2");
    let log = text(&done(&folder, &["run", &own, "-v"]).stderr);
    let lines: Vec<&str> = log.lines().filter(|line| line.starts_with('[')).collect();
    let has = |start: &str, words: &str| {
        lines.iter().any(|it| it.starts_with(start) && it.contains(words))
    };
    assert!(has("[setup s", "] n") && has("[s1000.", "killed member=2"), "{log}");
    assert!(lines.iter().all(|it| it.contains(" scenario: ") || it.contains(" detcd_")), "{log}");
}

#[test]
fn a_shard_without_runs_is_no_pass() {
    exits(2, &folder("empty-shard"), &["run", "single-member", "--shard", "1/2"]);
}

#[test]
fn a_closed_pipe_does_not_change_the_verdict() {
    let mut child = command(&folder("pipe"), &["run", "single-member", "-v"]).spawn().unwrap();
    drop((child.stdout.take(), child.stderr.take()));
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[test]
fn a_pass_removes_the_history_of_an_earlier_failure() {
    let folder = folder("stale");
    let history = folder.join("runs/single-member-0.jsonl");
    fs::create_dir(folder.join("runs")).unwrap();
    fs::write(&history, "").unwrap();
    exits(0, &folder, &["run", "single-member"]);
    assert!(!history.exists());
}

#[test]
fn a_pass_removes_the_pages_of_an_earlier_failure() {
    let folder = folder("stale-pages");
    let pages = ["single-member-0.html", "single-member-0.txt"].map(|name| folder.join(name));
    pages.iter().for_each(|page| fs::write(page, "").unwrap());
    exits(0, &folder, &["scripted", "single-member:0"]);
    assert!(!pages.iter().any(|page| page.exists()));
}

/// Only the program counts allocations, so this test needs a process.
#[test]
fn the_timers_of_many_failed_heartbeats_are_no_leak() {
    let folder = folder("timers");
    let lines = "snapshot-count 100\nelection-timeout 500ms\nheartbeat 1ms\noverwrites 500\nclients 1\npace 1s\n\
                 watchers 0\nduration 2s\nat 1s lose-disk follower";
    exits(0, &folder, &["run", &script(&folder, lines)]);
}

#[test]
fn a_check_runs_own_scripts() {
    let folder = folder("check");
    let own = script(&folder, "duration 2s\nat 1s kill learner");
    let said = exits(2, &folder, &["check", "--budget", "1s", "--base-seed", "0", &own]);
    assert!(said.contains("`kill` had no effect"), "{said}");
    assert!(said.contains(" scenarios were not run: "), "{said}");
}

#[test]
fn cause_says_when_a_failure_became_inevitable() {
    let folder = folder("cause");
    let steps = "at 1s cut 1 from clients\nat 1s check serves within 100ms";
    let own = script(&folder, &format!("members 1\nclients 1\nwatchers 0\nduration 2s\n{steps}"));
    let said = exits(1, &folder, &["cause", &own, "--budget", "1h"]);
    assert!(said.contains("inevitable from the start") && said.contains("8 of 8"), "{said}");
    exits(4, &folder, &["cause", "single-member"]);
}

#[test]
fn a_failing_run_shrinks_to_a_script_that_fails() {
    let folder = folder("shrink");
    let steps =
        "at 500ms pause 1 for 10ms\nat 1s cut 1 from clients\nat 1s check serves within 100ms";
    let own = script(&folder, &format!("members 1\nclients 1\nwatchers 0\nduration 3s\n{steps}"));
    let name = format!("{}.html", reports::failure_name(&own, 0));
    done(&folder, &["scripted", &own, "--seeds", "0..1"]);
    assert!(fs::read_to_string(folder.join(&name)).unwrap().contains(" -- shrink "));
    let said = exits(1, &folder, &["shrink", &own, "--budget", "1h"]);
    for pages in [folder.clone(), folder.join("runs")] {
        let page = fs::read_to_string(pages.join(&name)).unwrap();
        let link = page.split_once("href=\"./").unwrap().1.split_once('"').unwrap().0;
        assert!(pages.join(link).is_file(), "{link}");
        assert!(page.contains("cut 1 from clients</code></td><td><code>yes"), "{page}");
    }
    let saved = said.lines().find_map(|line| line.strip_prefix("script: ")).unwrap();
    let shown = text(&done(&folder, &["show", saved]).stdout);
    assert!(shown.contains("clients 0") && !shown.contains("pause"), "{shown}");
    exits(1, &folder, &["run", saved]);
    exits(4, &folder, &["shrink", "single-member"]);
}
