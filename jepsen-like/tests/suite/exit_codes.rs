//! Tests the exit codes of commands that start no cluster.

use std::process::{Command, Output};

fn jepsen_like(arguments: &[&str]) -> Output {
    let program = env!("CARGO_BIN_EXE_jepsen-like");
    Command::new(program).args(arguments).output().expect("the program starts")
}

#[test]
fn invalid_arguments_are_a_harness_error() {
    for (flag, value) in [("--unknown", "1"), ("--members", "2"), ("--for", "1s")] {
        let output = jepsen_like(&["run", flag, value]);
        let message = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(3), "{message}");
        assert!(message.contains(flag), "{message}");
    }
    assert_eq!(jepsen_like(&[]).status.code(), Some(3));
}

#[test]
fn a_live_move_refuses_trials() {
    let output = jepsen_like(&["run", "--move-from", "etcd", "--lost-disks"]);
    assert_eq!(output.status.code(), Some(3));
    assert!(String::from_utf8_lossy(&output.stderr).contains("cannot be used with '--lost-disks'"));
}

#[test]
fn help_succeeds() {
    let output = jepsen_like(&["--help"]);
    assert_eq!(output.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&output.stdout).contains("Exit codes"));
}
