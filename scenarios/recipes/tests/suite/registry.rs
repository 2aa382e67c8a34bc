//! Tests the lease-based service registry in the simulator (contract S9).

use std::time::Duration;

use detcd_recipes::api::etcdserverpb::RangeRequest;
use detcd_recipes::programs::{Event, Program};
use detcd_recipes::registry::Registration;
use detcd_sim::{Machine, Outcome, Simulation};
use tokio::time::timeout;

use crate::simulated::{Log, SEEDS, TTL, program, scripted};

async fn balancer(machine: Machine<Log>) -> Outcome {
    Ok(program(&machine).discover("web").await?)
}

async fn long_lived(machine: Machine<Log>) -> Outcome {
    let program = Program { ttl: Duration::from_secs(10), ..program(&machine) };
    Ok(program.register("web", machine.name()).await?)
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
        // This instance registers only after the faults, so the balancer lists it only if the balancer's watch still
        // works.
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
        .programs("web", 5, long_lived)
        .always("no instance loses its entry", |log| !log.has_loss())
        .eventually("all have registered once", |log| log.0.len() == 5)
        .run();
}

#[test]
fn instances_stay_listed_through_an_outage_that_is_longer_than_the_ttl() {
    scripted("registry-outage", 26, "at 1s kill all\nat 12s restart all")
        .programs("web", 2, long_lived)
        .program("balancer", |machine| async {
            tokio::time::sleep(Duration::from_millis(700)).await;
            balancer(machine).await
        })
        .always("no instance loses its entry", |log| !log.has_loss())
        .eventually(
            "the list has never changed",
            |log| matches!(log.of("balancer")[..], [only] if lists(only, &["web-1", "web-2"])),
        )
        .run();
}

#[test]
fn entries_are_where_the_console_looks() {
    scripted::<bool>("registry-keys", 1, "")
        .members(1)
        .program("web", |machine| async move {
            let client = machine.client();
            let _entry = Registration::new(&client, "web", "a:80", TTL).await?;
            let range = RangeRequest::between("/services/web/", "/services/web0");
            let found = client.kv().range(range).await?.into_inner().kvs;
            machine.update(|is_found| *is_found = found.iter().any(|it| it.value == "a:80"));
            Ok(())
        })
        .eventually("the entry is found", |is_found| *is_found)
        .run();
}
