//! Tests that invalid settings and scripts are refused with a message that gives the reason.

use std::time::Duration;

use detcd_sim::FailureKind::Invalid;

use crate::{fails, idle, small};

#[test]
fn settings_have_limits() {
    let test = || small("invalid").program("a", idle);
    for (test, message) in [
        (small("../up").program("a", idle), "is not a name"),
        (small("empty"), "1 to 200 programs"),
        (test().programs("many", 200, idle), "not 201"),
        (test().members(0), "1 to 9 members"),
        (test().seeds(5..5), "is empty"),
        (test().duration(Duration::MAX), "one second to one hour"),
        (test().recovery_limit(Duration::MAX), "at most one hour"),
        (test().program("a", idle), "`a` is taken"),
        (test().program("leader", idle), "`leader` is taken"),
        (test().program("n1", idle), "`n1` is taken"),
    ] {
        fails(test, Invalid, message);
    }
}

#[test]
fn errors_in_a_script_name_their_line() {
    for (script, message) in [
        ("at 1s kill a\nat 1s kill b", "line 2: `b` is not a member, and the programs are a"),
        ("\nat 1s pause a", "line 2: expected `for`"),
        ("at 1s drift a 5", "line 1: a program accepts"),
        ("at 1s isolate leader for 1s", "line 1: `isolate` needs one of the programs a"),
        ("at 2s kill a", "line 1: this step is later"),
        ("at 1s add-member", "do not support the step `add-member`"),
        ("members 5", "`Simulation::members`"),
        ("tls yes", "is not one of the settings"),
        ("fsync 1ms\nfsync 2ms", "line 2: `fsync` is set twice"),
    ] {
        fails(small("invalid").program("a", idle).script(script), Invalid, message);
    }
}
