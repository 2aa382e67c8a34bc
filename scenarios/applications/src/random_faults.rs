//! Generates a random fault script from a seed, with faults for the cluster and for each program.

use std::time::Duration;

use client_faults::{ClientFaultKind, random};
use scenarios::dice::Dice;
use scenarios::swarm::Schedule;
use sim::{Stream, Streams};

use crate::script::is_supported;
use crate::simulation::Settings;

/// The percentage of seeds without cluster faults. Some bugs of programs appear only while the cluster makes progress.
const HEALTHY_CLUSTER_PERCENT: u64 = 25;

pub(crate) fn draw(seed: u64, settings: &Settings) -> String {
    let dice = |name: &str| Dice::new(Streams::new(seed).source(Stream::Fault, name));
    let mut steps = Vec::new();
    let mut kinds = dice("kinds of faults");
    let mut verbs = vec!["kill", "power-loss", "pause", "isolate"];
    let certain = *kinds.pick(&verbs);
    verbs.retain(|verb| *verb == certain || kinds.percent(50));
    for program in &settings.programs {
        let dice = dice(&format!("faults of {program}"));
        steps.extend(of_program(dice, program, &verbs, settings.duration));
    }
    if !kinds.percent(HEALTHY_CLUSTER_PERCENT) {
        let drawn = Schedule::draw(dice("cluster faults"), settings.members, settings.duration);
        let supported = drawn.iter().filter(|step| is_supported(step.action.kind()));
        steps.extend(supported.map(|step| (*step.at.start(), step.action.to_string())));
    }
    steps.retain(|(at, _)| *at <= settings.duration);
    steps.sort_by_key(|(at, _)| *at);
    let lines = steps.iter().map(|(at, action)| format!("at {}ms {action}", at.as_millis()));
    let kinds = if settings.has_client_faults { ClientFaultKind::ALL } else { &[] };
    let of_clients = random::steps(
        &mut dice("client faults"),
        kinds,
        random::OBSTACLES,
        settings.duration,
        random::client_fault,
    );
    lines.chain(of_clients).collect::<Vec<_>>().join("\n")
}

/// Draws the fault steps for one program. Each fault lasts up to a third of `duration`, so that faults in a longer run
/// can make longer leases expire.
fn of_program(
    mut dice: Dice,
    program: &str,
    verbs: &[&str],
    duration: Duration,
) -> Vec<(Duration, String)> {
    let third = u64::try_from(duration.as_millis() / 3).unwrap_or(u64::MAX);
    let mut steps = Vec::new();
    let mut at = dice.millis(1..=third);
    while at < duration {
        let lasting = dice.millis(1..=third);
        match *dice.pick(verbs) {
            verb @ ("pause" | "isolate") => {
                steps.push((at, format!("{verb} {program} for {}ms", lasting.as_millis())));
            }
            verb => {
                steps.push((at, format!("{verb} {program}")));
                steps.push((at + lasting, format!("restart {program}")));
            }
        }
        at += lasting + dice.millis(1..=third);
    }
    steps
}
