//! The results of several processes are merged into one campaign.

use std::fs;
use std::path::{Path, PathBuf};

use reports::{
    Campaign, Counts, Finding, Ledger, MergeError, Origin, Results, ResultsError, ResultsWriter,
    Run, Shard, SparedSteps, Verdict, merge, spared_steps,
};

fn run(seed: u64, digest: &str) -> Run {
    let verdict = if seed == 3 { Verdict::Violation } else { Verdict::Pass };
    let finding =
        |_| Finding { rule: "A rule.".into(), ..Finding::new("durability", "lost".into()) };
    Run {
        seed,
        verdict,
        counts: Counts { acknowledged: 10 + seed, ..Counts::default() },
        simulated_us: 1_000,
        wall_us: 10,
        digest: digest.to_owned(),
        replay: format!("replay {seed}"),
        findings: (verdict == Verdict::Violation).then_some(()).map(finding).into_iter().collect(),
        spared: [("kill".to_owned(), [(format!("member {seed} was down"), 2)].into())].into(),
        repeats: (seed == 4).then_some(true),
        ledger: Some(Ledger {
            counts: [("kills".to_owned(), seed + 1)].into(),
            ..Ledger::default()
        }),
        ..Run::default()
    }
}

fn origin(shard: Shard) -> Origin {
    let mut origin = Origin::new("swarm", "swarm --seeds 0..6", shard, 2);
    origin.scenarios.push(("swarm".to_owned(), "Everything from the seed.".to_owned()));
    origin
}

/// An empty folder for one test.
fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("merge-{name}"));
    drop(fs::remove_dir_all(&folder));
    folder
}

fn two_files(name: &str) -> [PathBuf; 2] {
    let folder = folder(name);
    ["one.jsonl", "two.jsonl"].map(|file| folder.join(file))
}

fn write(path: &Path, origin: &Origin, seeds: &[u64], ends: bool) {
    let mut writer = ResultsWriter::create(path, origin).expect("the folder is writable");
    for seed in seeds {
        writer.run("swarm", &run(*seed, &format!("digest {seed}"))).expect("the file is writable");
    }
    if ends {
        writer.end(77).expect("the file is writable");
    }
}

fn merged(paths: &[&Path]) -> Result<Campaign, MergeError> {
    let read = |path: &&Path| (path.to_path_buf(), Results::read(path).expect("the file is valid"));
    merge(&Vec::from_iter(paths.iter().map(read)))
}

#[test]
fn the_merged_command_omits_shard_options() {
    let path = folder("command").join("one.jsonl");
    let shard = Shard::new(0, 2).unwrap();
    let command = |own: &str| format!("cargo sim -- --jobs 2{own} swarm --seeds 0..6");
    let told = |own: &str| {
        let mut origin = origin(shard);
        origin.command = command(own);
        write(&path, &origin, &[0], true);
        merged(&[&path]).unwrap().command
    };
    assert_eq!(told(" --report-dir a/0 --shard 0/2"), command(""));
    assert_eq!(told(" --shard=0/2 --no-rerun"), command(" --no-rerun"));
}

#[test]
fn shards_make_the_campaign_that_one_process_would_have_made() {
    let [one, two] = two_files("shards");
    // A file lists runs in the order of completion, which may differ from the order of seeds.
    write(&one, &origin(Shard::new(0, 2).unwrap()), &[4, 0, 2], true);
    write(&two, &origin(Shard::new(1, 2).unwrap()), &[1, 3, 5], true);
    let campaign = merged(&[&two, &one]).unwrap();
    let seeds: Vec<u64> = campaign.runs().map(|run| run.seed).collect();
    assert_eq!(seeds, [0, 1, 2, 3, 4, 5]);
    assert_eq!(campaign.counts().acknowledged, 75);
    assert_eq!(campaign.scenarios[0].about, "Everything from the seed.");
    assert_eq!(campaign.scenarios[0].verdict(), Verdict::Violation);
    assert_eq!(campaign.runs().nth(3).unwrap().findings[0].message, "lost");
    assert!(campaign.floors.iter().all(reports::MinimumCount::holds), "{:?}", campaign.floors);
    assert_eq!((campaign.wall_us, campaign.jobs), (77, 4));
    let repeats: Vec<_> = campaign.runs().map(|run| run.repeats).collect();
    assert_eq!(repeats, [None, None, None, None, Some(true), None]);
    let spared = spared_steps(&campaign);
    let reason = "member N was down".to_owned();
    assert_eq!(spared, [SparedSteps { kind: "kill".to_owned(), reason, runs: 6, times: 12 }]);
    // A file that is given twice counts once.
    assert_eq!(merged(&[&one, &two, &one]).unwrap().runs().count(), 6);
}

#[test]
fn a_missing_or_unfinished_shard_fails_the_completion_minimum() {
    let [one, two] = two_files("missing");
    write(&one, &origin(Shard::new(0, 2).unwrap()), &[0, 2, 4], true);
    let minimum = |paths: &[&Path]| merged(paths).unwrap().floors[0].clone();
    assert_eq!((minimum(&[&one]).reached, minimum(&[&one]).needed), (1, 2));
    write(&two, &origin(Shard::new(1, 2).unwrap()), &[1, 3], false);
    assert!(!minimum(&[&one, &two]).holds());
    write(&two, &origin(Shard::new(1, 2).unwrap()), &[1, 3, 5], true);
    assert!(minimum(&[&one, &two]).holds());
}

#[test]
fn an_incomplete_last_line_is_ignored() {
    let path = folder("killed").join("results.jsonl");
    write(&path, &origin(Shard::WHOLE), &[0, 1, 2], false);
    let whole = fs::read(&path).unwrap();
    let last = whole[..whole.len() - 1].iter().rposition(|byte| *byte == b'\n').unwrap();
    for length in [last + 1, last + 2, whole.len() - 1] {
        fs::write(&path, &whole[..length]).unwrap();
        let results = Results::read(&path).unwrap();
        assert_eq!(results.runs.iter().map(|(_, run)| run.seed).collect::<Vec<_>>(), [0, 1]);
        assert_eq!(results.wall_us, None);
    }
}

#[test]
fn results_without_a_ledger_are_readable() {
    let path = folder("old").join("results.jsonl");
    write(&path, &origin(Shard::WHOLE), &[0], true);
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace(r#","ledger":{"counts":{"kills":1}}"#, "")).unwrap();
    let campaign = merged(&[&path]).unwrap();
    assert_eq!(campaign.runs().map(|run| run.ledger.is_some()).collect::<Vec<_>>(), [false]);
}

#[test]
fn unfinished_results_are_renamed_and_finished_ones_overwritten() {
    let folder = folder("aside");
    let path = folder.join("results-0-of-2.jsonl");
    let again = || ResultsWriter::create(&path, &origin(Shard::WHOLE)).unwrap();
    write(&path, &origin(Shard::WHOLE), &[0, 1], false);
    let first = folder.join("results-0-of-2.unfinished-1.jsonl");
    assert_eq!(again().set_aside(), Some(first.as_path()));
    assert_eq!(Results::read(&first).unwrap().runs.len(), 2);
    // The new file contains no runs, so it is overwritten instead of renamed.
    assert_eq!(again().set_aside(), None);
    write(&path, &origin(Shard::WHOLE), &[2], false);
    let second = folder.join("results-0-of-2.unfinished-2.jsonl");
    assert_eq!(again().set_aside(), Some(second.as_path()));
    write(&path, &origin(Shard::WHOLE), &[3], true);
    assert_eq!(again().set_aside(), None);
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 3);
}

#[test]
fn files_that_do_not_belong_together_are_refused() {
    let [one, two] = two_files("mixed");
    write(&one, &origin(Shard::WHOLE), &[0], true);
    let refused = || merged(&[&one, &two]).unwrap_err();
    for (what, other) in [
        ("title", Origin::new("soak", "", Shard::WHOLE, 1)),
        ("number of shards", Origin::new("swarm", "", Shard::new(0, 2).unwrap(), 1)),
    ] {
        write(&two, &other, &[1], true);
        assert!(matches!(refused(), MergeError::Mixed { what: found, .. } if found == what));
    }
    let (mut commit, mut program) = (origin(Shard::WHOLE), origin(Shard::WHOLE));
    (commit.commit, program.program) = (Some("00ff".to_owned()), Some("00ff".to_owned()));
    for (what, other) in [("another commit", commit), ("another program", program)] {
        write(&two, &other, &[1], true);
        let text = refused().to_string();
        assert!(text.contains(what) && text.ends_with("00ff instead of none"), "{text}");
        assert_eq!(text.lines().count(), 1);
    }
    assert_eq!(merge(&[]).unwrap_err(), MergeError::Nothing);
}

/// The same binary runs in two checkouts, so its results files may name different commits. They must still merge.
#[test]
fn results_of_one_binary_merge_despite_different_commits() {
    let [one, two] = two_files("folders");
    let ran_at = |commit: &str| {
        let mut origin = origin(Shard::WHOLE);
        origin.program = Some("00ff".to_owned());
        origin.commit = Some(commit.to_owned());
        origin
    };
    write(&one, &ran_at("abc"), &[0], true);
    for (other, commit) in [("abc", Some("abc")), ("def", None)] {
        write(&two, &ran_at(other), &[1], true);
        let campaign = merged(&[&one, &two]).unwrap();
        assert_eq!(campaign.commit.as_deref(), commit);
        assert_eq!(campaign.program.as_deref(), Some("00ff"));
    }
}

#[test]
fn a_seed_with_two_event_hashes_is_refused() {
    let [one, two] = two_files("two-ways");
    write(&one, &origin(Shard::WHOLE), &[0, 1], true);
    let mut writer = ResultsWriter::create(&two, &origin(Shard::WHOLE)).unwrap();
    writer.run("swarm", &run(1, "another")).unwrap();
    let text = merged(&[&one, &two]).unwrap_err().to_string();
    assert!(text.starts_with("swarm seed 1 has the event hash digest 1 in one file"), "{text}");
}

#[test]
fn a_malformed_file_is_refused_with_the_line_number() {
    let path = folder("else").join("results.jsonl");
    write(&path, &origin(Shard::WHOLE), &[0], true);
    let good = fs::read_to_string(&path).unwrap();
    let lines: Vec<&str> = good.lines().collect();
    for (text, line, reason) in [
        (String::new(), 1, "the file is empty"),
        ("{\"no\":1}\n".to_owned(), 1, "not a line of results"),
        (format!("{}\n", lines[1]), 1, "not where such a line belongs"),
        (format!("{}\n{}\n", lines[0], lines[0]), 2, "not where such a line belongs"),
        (format!("{good}{}\n", lines[1]), 4, "not where such a line belongs"),
        (good.replace("results/1", "results/9"), 1, "the format is detcd-sim-results/9"),
        (good.replace("\"0/1\"", "\"1/1\""), 1, "the shards of N are 0/N to N-1/N"),
    ] {
        fs::write(&path, &text).unwrap();
        match Results::read(&path) {
            Err(ResultsError::Line { line: found, reason: said, .. }) => {
                assert_eq!(found, line, "{said}");
                assert!(said.contains(reason), "{said}");
            }
            other => panic!("{text}: {other:?}"),
        }
    }
    assert!(matches!(Results::read(Path::new("no/such/file")), Err(ResultsError::File { .. })));
}
