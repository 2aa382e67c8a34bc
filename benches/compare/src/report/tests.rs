use super::*;
use crate::flags::Variant;
use crate::metric::{Metric, Sample};
use crate::results::Size;

/// A run of one case. Each round is `[detcd's value, etcd's value]`.
fn run(case: &str, size: Size, metric: Metric, rounds: &[[f64; 2]]) -> Run {
    let [detcd, etcd] = [0, 1]
        .map(|server| rounds.iter().map(|round| Sample::from([(metric, round[server])])).collect());
    let measured = Measured { case: case.into(), size, detcd, etcd, alone: false, rejected: None };
    Run { cases: vec![measured], ..Run::default() }
}

fn puts(rounds: &[[f64; 2]]) -> Run {
    run("put", Size::USUAL_SMALL, Metric::Throughput, rounds)
}

fn large(keys: u64) -> Size {
    Size::Large { keys, value_bytes: 256, variant: Variant::USUAL }
}

#[track_caller]
fn assert_shows(runs: &[Run], expected: &str) {
    let page = markdown::page(&Summary::new(runs).unwrap());
    assert!(page.contains(expected), "{page}");
}

#[test]
fn the_median_ratio_decides_whether_a_target_is_met() {
    let fast = [puts(&[[9.0, 1.0], [4.0, 2.0], [3.0, 3.0]])];
    assert_shows(&fast, "| 4.00 | 2.00 | 2.00 | 1.00 to 9.00 | ≥ 1.7 | met |");
    assert_shows(&fast, "| ≤ 0.3 | unmeasured |");
    assert_shows(&[puts(&[[9.0, 1.0], [3.0, 2.0], [3.0, 3.0]])], "0 met, 1 missed");
    for (seconds, result) in [(0.1, "≤ 0.1 | met"), (0.11, "≤ 0.1 | missed")] {
        assert_shows(
            &[run("restart", Size::USUAL_LARGE, Metric::Seconds, &[[seconds, 1.0]])],
            result,
        );
    }
}

#[test]
fn the_headline_counts_targets_with_few_rounds_or_a_saturated_generator() {
    assert_shows(&[puts(&[[2.0, 1.0]; 6])], "fewer than 7 rounds: 1");
    let mut runs = [puts(&[[2.0, 1.0]; 7])];
    assert_shows(&runs, "fewer than 7 rounds: 0");
    assert_shows(&runs, "saturated load generator: 0");
    for sample in &mut runs[0].cases[0].detcd {
        sample.insert(Metric::GeneratorCores, 1.0);
    }
    assert_shows(&runs, "saturated load generator: 1");
}

#[test]
fn a_defragmentation_with_one_failed_put_misses_its_target() {
    let mut runs = [run("defragment", Size::USUAL_LARGE, Metric::BlockedShare, &[[0.1, 1.0]; 3])];
    assert_shows(&runs, "1 met, 0 missed");
    runs[0].cases[0].detcd[1].insert(Metric::FailedPuts, 1.0);
    assert_shows(&runs, "0 met, 1 missed");
    assert_shows(&runs, "concurrent puts to detcd failed");
    runs[0].cases[0].alone = true;
    assert_shows(&runs, "| detcd ≤ 0.5 | missed |");
}

#[test]
fn only_complete_rounds_of_the_same_binaries_are_pooled() {
    let mut runs = [puts(&[[1.0, 1.0], [7.0, 1.0]]), puts(&[[3.0, 1.0]])];
    runs[0].cases[0].etcd.pop();
    assert_shows(&runs, "| 2 | throughput per s | 2.00 | 1.00 | 2.00 | 1.00 to 3.00 |");
    runs[1].setup.detcd = "a newer build".into();
    assert_shows(&runs, "| 1 | throughput per s | 3.00 |");
}

#[test]
fn a_rejected_case_shows_its_reason_as_plain_text_and_no_figures() {
    let mut runs = [puts(&[[2.0, 1.0]])];
    runs[0].cases[0].add("etcd", Err("<b>|\n".into()));
    assert_shows(&runs, "| – | – | – |  | ≥ 1.7 | rejected |");
    assert_shows(&runs, r"| rejected: etcd: \<b\>\|  |");
    assert!(html::page(&Summary::new(&runs).unwrap()).contains("etcd: &lt;b&gt;|"));
}

#[test]
fn a_larger_store_must_not_take_much_longer_per_key() {
    let load = |keys, seconds| run("load", large(keys), Metric::Seconds, &[[seconds, 1.0]]);
    let runs = [load(10_000_000, 130.0), load(1_000_000, 10.0), load(2_000_000, 18.0)];
    assert_shows(&runs, "| 13.0 | 10.0 at 1,000,000 keys | 1.30 | ≤ 1.2 | missed |");
    assert_shows(&runs, "| 9.00 | 10.0 at 1,000,000 keys | 0.900 | ≤ 1.2 | met |");

    let (mut other_machine, mut other_binary) = (runs.clone(), runs);
    other_machine[1].setup.machine = "another".into();
    other_binary[1].setup.detcd = "another".into();
    assert_shows(&other_machine, "| 13.0 | 9.00 at 2,000,000 keys |");
    assert_shows(&other_binary, "| 13.0 | 9.00 at 2,000,000 keys |");
}

#[test]
fn a_file_that_is_named_twice_counts_once() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    let runs = [puts(&[[2.0, 1.0]])];
    write(&runs, &path("first")).unwrap();
    combine(&ReportFlags { files: vec![path("first.json"); 2], out: path("both") }).unwrap();
    assert_eq!(read(&path("both.json")).unwrap(), runs);
}

#[test]
fn runs_without_etcd_show_growth_and_put_latency_and_change_no_ratio() {
    let alone = |keys, seconds| {
        let mut run = run("load", large(keys), Metric::Seconds, &[]);
        run.cases[0].alone = true;
        run.cases[0]
            .detcd
            .push(Sample::from([(Metric::Seconds, seconds), (Metric::PutP99Ms, 7.0)]));
        run
    };
    let mut beside = run("load", Size::USUAL_LARGE, Metric::Seconds, &[[10.0, 40.0]]);
    beside.setup.etcd = "version 3.7".into();
    let runs = [beside, alone(10_000_000, 80.0), alone(10_000_000, 100.0), alone(1_000_000, 20.0)];
    assert_shows(&runs[..3], "| 9.00 | 10.0 at 1,000,000 keys | 0.900 | ≤ 1.2 | met |");
    assert_shows(&runs, "| 9.00 | 20.0 at 1,000,000 keys |");
    assert_shows(&runs, "| 2 | time, s | 90.0 |");
    assert_shows(&runs, "| 2 | concurrent put p99, ms | 7.00 | – | – |");
    assert_shows(&runs, "| 1 | time, s | 10.0 | 40.0 | 0.250 |");
    assert_shows(&runs, "1 met, 0 missed");
}
