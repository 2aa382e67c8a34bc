//! Tests leader election with standbys in the simulator (contracts S14, S150).

use std::time::Duration;

use detcd_recipes::election::Leader;
use detcd_recipes::programs::{Event, Program};
use detcd_sim::{Machine, Outcome, Simulation};

use crate::simulated::{Log, SEEDS, program, scripted};

async fn candidate(machine: Machine<Log>) -> Outcome {
    Ok(program(&machine).elect("scheduler", machine.name()).await?)
}

async fn standby(machine: Machine<Log>) -> Outcome {
    tokio::time::sleep(Duration::from_millis(500)).await;
    candidate(machine).await
}

fn observed(log: &Log) -> impl Iterator<Item = &Leader> {
    log.events().filter_map(|event| match event {
        Event::Leader(leader) => leader.as_ref(),
        _ => None,
    })
}

#[test]
fn an_election_survives_random_faults() {
    Simulation::new("election")
        .seeds(SEEDS)
        .programs("candidate", 3, candidate)
        .program("observer", |it| async move { Ok(program(&it).observe("scheduler").await?) })
        .always("counts are fenced", Log::counts_are_fenced)
        .always("leaders are observed in order", |log| {
            observed(log).is_sorted_by_key(|it| it.token)
        })
        .sometimes("the leader changes", |log| observed(log).count() > 1)
        .eventually("the observed leader keeps working", |log| {
            let leader = observed(log).last();
            leader
                .is_some_and(|it| log.late_counts().ends_with(&[(it.value.as_str(), it.token); 5]))
        })
        .run();
}

#[test]
fn a_paused_leader_learns_that_it_is_deposed() {
    scripted("paused-leader", 5, "at 400ms pause first for 4s")
        .program("first", candidate)
        .program("standby", standby)
        .always("counts are fenced", Log::counts_are_fenced)
        .eventually("the leader is deposed", |log| log.of("first").contains(&&Event::Lost))
        .eventually("the standby works", |log| {
            matches!(log.late_counts()[..], [("standby", _), ..])
        })
        .run();
}

#[test]
fn an_isolated_leader_stops_before_the_standby_starts() {
    let is_elected = |log: &Log| matches!(log.of("standby")[..], [_, Event::Elected { .. }, ..]);
    let has_stopped = |log: &Log| {
        log.of("first").iter().any(|it| matches!(it, Event::Lost | Event::UnknownOutcome))
    };
    scripted("isolated-leader", 5, "at 1s isolate first for 4s")
        .program("first", candidate)
        .program("standby", standby)
        .always("one process leads", move |log| has_stopped(log) || !is_elected(log))
        .eventually("the standby leads", is_elected)
        .run();
}

#[test]
fn a_standby_takes_over_when_the_key_of_the_leader_is_deleted() {
    use detcd_client::api::etcdserverpb::DeleteRangeRequest;

    scripted::<Log>("deleted-leader", 1, "")
        .program("first", |machine| async move {
            let Program { client, report, ttl } = program(&machine);
            let lock =
                detcd_recipes::election::campaign(&client, "scheduler", "first", ttl).await?;
            tokio::spawn(candidate(machine));
            let work = async {
                tokio::time::sleep(Duration::from_millis(500)).await;
                let all = DeleteRangeRequest::between("scheduler/", "scheduler0");
                assert_eq!(client.kv().delete_range(all).await.unwrap().into_inner().deleted, 2);
                std::future::pending().await
            };
            assert!(lock.while_held::<()>(work).await.is_err());
            report(Event::Lost);
            std::future::pending().await
        })
        .eventually("the leader has stopped", Log::has_loss)
        .eventually("the standby works", |log| !log.late_counts().is_empty())
        .run();
}
