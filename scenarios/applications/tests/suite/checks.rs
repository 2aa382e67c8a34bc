//! Tests that each kind of check fails the simulation when it is violated.

use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, mpsc};
use std::time::Duration;
use std::{env, fs};

use detcd_sim::{FailureKind, Machine, Outcome};

use crate::{fails, idle, small};

async fn blink(machine: Machine<bool>) -> Outcome {
    machine.event("<b>on\u{1b}");
    machine.update(|is_on| *is_on = true);
    machine.update(|is_on| *is_on = false);
    Ok(())
}

#[test]
fn always_sees_every_update_and_its_page_lasts_until_the_test_passes() {
    let test = || small("always").seeds(3..6).program("lamp", blink);
    let failure = fails(test().always("dark", |is_on| !is_on), FailureKind::Always, "dark");
    assert_eq!(failure.seed, Some(3));
    assert!(failure.to_string().contains("lamp  <b>on \n  state: true"), "{failure}");
    let page = failure.page.unwrap();
    let html = fs::read_to_string(&page).unwrap();
    assert!(html.contains("&lt;b&gt;on") && !html.contains("<b>on"));
    test().run();
    assert!(!page.exists());
}

#[test]
fn a_sometimes_check_must_hold_at_least_once() {
    let test = small("sometimes").program("lamp", blink).sometimes("on", |is_on| *is_on);
    fails(test.sometimes("never", |_| false), FailureKind::Sometimes, "never");
}

#[test]
fn eventually_ignores_the_time_before_the_recovery() {
    let test = small("eventually").program("lamp", blink).eventually("on", |is_on| *is_on);
    fails(test, FailureKind::Eventually, "\"on\" does not hold 1s after");
}

#[test]
fn a_check_that_panics_fails_the_test() {
    let test = small("bad-check").program("idle", idle).eventually("bad", |()| panic!("a typo"));
    fails(test, FailureKind::Harness, "a typo");
}

#[test]
fn state_that_outlives_a_run_is_noticed() {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    let test = small::<()>("static").program("counter", |machine| async move {
        machine.event(RUNS.fetch_add(1, Ordering::Relaxed));
        Ok(())
    });
    fails(test, FailureKind::Nondeterministic, "statics");
}

#[test]
fn a_replay_notices_nondeterminism_too() {
    let mut test = Command::new(env::current_exe().unwrap());
    test.arg("state_that_outlives_a_run_is_noticed").env("DETCD_SEEDS", "7");
    let output = String::from_utf8(test.output().unwrap().stdout).unwrap();
    assert!(output.contains(" 1 passed"), "{output}");
}

#[test]
fn a_program_that_blocks_reaches_the_real_time_limit() {
    let (_unblock, blocked) = mpsc::channel::<()>();
    let blocked = Mutex::new(blocked);
    let test = small("blocked").program("sleeper", move |machine| {
        _ = blocked.lock().unwrap().recv();
        idle(machine)
    });
    fails(test.real_time_limit(Duration::from_millis(200)), FailureKind::RealTimeLimit, "blocks");
}
