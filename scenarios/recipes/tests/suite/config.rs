//! Tests the configuration service in the simulator (contracts S10, S12).

use std::time::Duration;

use detcd_recipes::Error;
use detcd_recipes::config::{self, Settings};
use detcd_recipes::programs::{Event, Program};
use detcd_sim::{Machine, Outcome, Simulation};
use tokio::time::sleep;

use crate::simulated::{Log, SEEDS, program, scripted};

fn version(settings: &Settings) -> u64 {
    settings.get("version").map_or(0, |version| version.parse().unwrap())
}

/// The settings of a version. Compared with the previous version, one setting is changed, one is added and one is
/// removed.
fn settings_of(version: u64) -> Settings {
    [("version".to_owned(), version.to_string()), (format!("only-{version}"), String::new())].into()
}

/// Keeps publishing new versions until an update succeeds after the faults have ended. Then publishes `done` and exits.
async fn editor(machine: Machine<Log>) -> Outcome {
    let Program { client, report, .. } = program(&machine);
    loop {
        let mut settings = Settings::new();
        let edit = |it: &mut Settings| {
            *it = settings_of(version(it) + 1);
            settings.clone_from(it);
        };
        match config::update(&client, "app", edit).await {
            Err(Error::UnknownOutcome(_)) => continue,
            revision => report(Event::Configuration { revision: revision?, settings }),
        }
        if machine.faults_are_over() {
            return Ok(program(&machine).publish("done", &settings_of(1)).await?);
        }
        sleep(Duration::from_millis(500)).await;
    }
}

async fn subscriber(machine: Machine<Log>) -> Outcome {
    Ok(program(&machine).subscribe("app").await?)
}

/// The configuration versions that programs have published or received. Includes only programs whose name starts with
/// `prefix`.
fn versions(log: &Log, prefix: &str) -> Vec<u64> {
    let reports = log.0.iter().filter(|it| it.program.starts_with(prefix));
    reports
        .filter_map(|it| match &it.event {
            Event::Configuration { settings, .. } => Some(version(settings)),
            _ => None,
        })
        .collect()
}

fn skips(log: &Log, subscriber: &str) -> bool {
    !versions(log, subscriber).is_sorted_by(|before, after| before + 1 == *after)
}

fn service(simulation: Simulation<Log>) -> Simulation<Log> {
    simulation
        .programs("editor", 2, editor)
        .program("app", subscriber)
        .always("changes arrive whole", |log| match log.events().last() {
            Some(Event::Configuration { settings, .. }) if !settings.is_empty() => {
                *settings == settings_of(version(settings))
            }
            _ => true,
        })
        .always("changes arrive in order", |log| versions(log, "app").is_sorted())
        .always("no update is lost", |log| {
            versions(log, "editor").split_last().is_none_or(|(last, rest)| !rest.contains(last))
        })
        .eventually("both editors are done", |log| {
            log.events().filter(|it| matches!(it, Event::Published { .. })).count() == 2
        })
        .eventually("the subscriber has the last version", |log| {
            versions(log, "app").last() == versions(log, "editor").iter().max()
        })
}

#[test]
fn a_configuration_survives_random_faults() {
    service(Simulation::new("configuration").seeds(SEEDS)).run();
}

#[test]
fn a_resumed_subscription_gets_every_change_once() {
    let script = "at 1s isolate app for 2s\nat 2s reset clients - all\nat 4s kill leader";
    service(scripted("resumed-subscription", 5, script))
        .always("no change is skipped", |log| !skips(log, "app"))
        .run();
}

#[test]
fn a_subscription_catches_up_after_a_compaction() {
    let script = "at 1s isolate app for 3s\nat 1500ms reset clients - all\nat 3500ms compact";
    service(scripted("compacted-subscription", 4, script))
        .sometimes("changes are merged", |log| skips(log, "app"))
        .run();
}

#[test]
fn subscribers_leave_a_member_that_is_cut_off() {
    let has_change =
        |it: &Event| matches!(it, Event::Configuration { settings, .. } if !settings.is_empty());
    scripted("cut-off-subscribers", 12, "at 1s partition minority follower")
        .programs("app", 8, subscriber)
        .program("editor", |machine| async move {
            sleep(Duration::from_secs(2)).await;
            Ok(program(&machine).publish("app", &settings_of(1)).await?)
        })
        .eventually("all got the change during the partition", move |log| {
            log.0.iter().filter(|it| !it.is_after_faults && has_change(&it.event)).count() == 8
        })
        .run();
}

#[test]
fn an_update_that_changes_nothing_stops_a_transaction_that_is_under_way() {
    scripted::<u8>("overtaken-update", 3, "round-trip 200ms")
        .members(1)
        .program("editor", |machine| async move {
            let client = machine.client();
            config::update(&client, "app", |_| {}).await?;
            let overtaken = async {
                sleep(Duration::from_millis(100)).await;
                config::update(&client, "app", |_| machine.update(|edits| *edits += 1)).await
            };
            tokio::try_join!(config::update(&client, "app", |_| {}), overtaken)?;
            Ok(())
        })
        .eventually("the overtaken update starts again", |edits| *edits == 2)
        .run();
}
