//! S9: a service registry with leases.

use std::time::Duration;

use detcd_recipes::programs::{Event, Program};
use detcd_sim::{Machine, Outcome, Simulation};
use tokio::time::timeout;

use crate::simulated::{Log, SEEDS, program, scripted};

async fn balancer(machine: Machine<Log>) -> Outcome {
    Ok(program(&machine).discover("web").await?)
}

fn lists(event: &Event, expected: &[&str]) -> bool {
    matches!(event, Event::Addresses(addresses) if addresses.iter().eq(expected))
}

#[test]
fn a_registry_survives_random_faults() {
    Simulation::new("registry")
        .seeds(SEEDS)
        .programs("web", 2, |it| async move { Ok(program(&it).register("web", it.name()).await?) })
        .program("leaving", |machine| async move {
            _ = timeout(Duration::from_secs(5), program(&machine).register("web", "gone")).await;
            Ok(())
        })
        // A balancer that has stopped following cannot know this instance.
        .program("late", |machine| async move {
            while !machine.faults_are_over() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            Ok(program(&machine).register("web", "late").await?)
        })
        .program("balancer", balancer)
        .sometimes("an instance loses its entry", Log::has_loss)
        .eventually("the balancer lists exactly the living instances", |log| {
            log.of("balancer").last().is_some_and(|it| lists(it, &["late", "web-1", "web-2"]))
        })
        .run();
}

#[test]
fn instances_stay_registered_while_the_leader_is_cut_off() {
    scripted("stable-registry", 14, "at 2s partition minority leader")
        .programs("web", 5, |machine| async move {
            let program = Program { ttl: Duration::from_secs(10), ..program(&machine) };
            Ok(program.register("web", machine.name()).await?)
        })
        .always("no instance loses its entry", |log| !log.has_loss())
        .eventually("all have registered once", |log| log.0.len() == 5)
        .run();
}
