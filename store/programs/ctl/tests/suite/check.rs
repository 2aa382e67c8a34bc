//! `check perf` (C47).

use std::time::Duration;

use detcd_ctl::cli::{Check, Cli, Command};
use detcd_ctl::command::check;

use crate::fixture::Fixture;

#[tokio::test]
async fn writes_are_measured_and_removed() {
    let store = Fixture::start().await;
    let endpoint = &store.endpoint;
    let line = ["--endpoints", endpoint, "check", "perf", "--auto-compact", "--auto-defrag"];
    let cli = Cli::from_arguments(line).unwrap();
    let Command::Check(Check::Perf(perf)) = &cli.command else {
        panic!("parsed as the wrong command")
    };
    let mut printed = String::new();
    let mut say = |text: &[u8]| printed += str::from_utf8(text).unwrap();
    // Ignore the result: the check can fail on a slow machine, but it still prints all its lines.
    let _ = check::perf(perf, &cli.global, Duration::from_secs(1), &mut say).await;
    let lines: Vec<&str> = printed.lines().collect();
    let [_, compacted, _, defragmented, rate, slowest, deviation, end] = lines[..] else {
        panic!("{printed}")
    };
    assert!(compacted.starts_with("Compacted with revision "), "{printed}");
    assert_eq!(defragmented, format!("Defragmented \"{endpoint}\""));
    assert!(rate.ends_with(" writes/s") && slowest.contains("lowest request took"), "{printed}");
    assert!(deviation.contains("Stddev") && ["PASS", "FAIL"].contains(&end), "{printed}");

    assert_eq!(store.output(&["get", "", "--from-key"]).await.unwrap(), "");

    store.output(&["put", &perf.prefix, "mine"]).await.unwrap();
    let refused = check::perf(perf, &cli.global, Duration::ZERO, &mut |_| ()).await.unwrap_err();
    assert_eq!(refused.code, 3);
    assert!(refused.text.unwrap().contains("has keys"));
}
