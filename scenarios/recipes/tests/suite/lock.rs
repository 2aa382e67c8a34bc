//! Tests exclusive and ordered locks in the simulator (contracts S13, S121, S149).

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_recipes::Error;
use detcd_recipes::lock::{Fence, Lock};
use detcd_recipes::programs::{Event, LockKind};
use detcd_sim::{Machine, Outcome, Simulation};
use tokio::time::{sleep, timeout};

use crate::simulated::{Log, TTL, program, scripted};

const LONG_TTL: Duration = Duration::from_secs(600);

fn workers(name: &str, kind: LockKind) -> Simulation<Log> {
    Simulation::new(name)
        // Runs eight seeds, because the `sometimes` check needs a seed that stalls a holder for longer than the TTL.
        .seeds(0..8)
        .programs("worker", 3, move |machine| async move {
            Ok(program(&machine).lock(kind, "jobs", machine.name()).await?)
        })
        .always("counts are fenced", Log::counts_are_fenced)
        .sometimes("a holder loses the lock", Log::has_loss)
}

#[test]
fn an_exclusive_lock_survives_random_faults() {
    workers("exclusive-lock", LockKind::Exclusive)
        .eventually("counting continues", |log| log.late_counts().len() > 3)
        .run();
}

#[test]
fn an_ordered_lock_survives_random_faults() {
    workers("ordered-lock", LockKind::Ordered)
        .eventually("every worker gets its turn", |log| {
            log.late_counts().iter().map(|(worker, _)| worker).collect::<BTreeSet<_>>().len() == 3
        })
        .run();
}

#[test]
fn waiters_are_served_in_order_even_if_one_of_them_dies() {
    async fn waiter(machine: Machine<String>, arrival_ms: u64, work_ms: u64) -> Outcome {
        sleep(Duration::from_millis(arrival_ms)).await;
        let lock = Lock::ordered(&machine.client(), "jobs", machine.name(), TTL).await?;
        machine.update(|order| order.push_str(machine.name()));
        sleep(Duration::from_millis(work_ms)).await;
        machine.update(|order| order.push(';'));
        lock.release().await;
        Ok(())
    }
    scripted("lock-order", 6, "at 1s kill b")
        .program("a", |machine| waiter(machine, 0, 5_000))
        .program("b", |machine| waiter(machine, 300, 100))
        .program("c", |machine| waiter(machine, 600, 100))
        .program("d", |machine| waiter(machine, 900, 100))
        .eventually("b comes last, after its restart", |order| order == "a;c;d;b;")
        .run();
}

#[test]
fn the_cluster_and_a_fence_refuse_a_former_holder() {
    scripted::<(Fence, bool)>("former-holder", 6, "at 500ms isolate old for 5s")
        .program("old", |machine| async move {
            let lock = Lock::exclusive(&machine.client(), "jobs", "old", TTL).await?;
            assert!(machine.update(|(fence, _)| fence.admits(lock.token())));
            sleep(Duration::from_millis(600)).await;
            assert!(matches!(lock.put("result", "old").await, Err(Error::Lost)));
            machine.update(|(fence, is_refused)| *is_refused = !fence.admits(lock.token()));
            Ok(())
        })
        .program("new", |machine| async move {
            sleep(Duration::from_secs(1)).await;
            let lock = Lock::exclusive(&machine.client(), "jobs", "new", TTL).await?;
            assert!(machine.update(|(fence, _)| fence.admits(lock.token())));
            Ok(lock.while_held(std::future::pending()).await?)
        })
        .eventually("the former holder is refused", |(_, is_refused)| *is_refused)
        .run();
}

#[test]
fn a_cancelled_write_releases_the_lock() {
    scripted::<bool>("cancelled-write", 1, "round-trip 40ms")
        .program("worker", |machine| async move {
            let client = machine.client();
            let lock = Lock::try_exclusive(&client, "jobs", "a", LONG_TTL).await?.unwrap();
            assert!(Lock::try_exclusive(&client, "jobs", "b", LONG_TTL).await?.is_none());
            assert!(timeout(Duration::from_millis(10), lock.put("k", "1")).await.is_err());
            assert!(matches!(lock.put("k", "2").await, Err(Error::Lost)));
            let next = Lock::exclusive(&client, "jobs", "b", LONG_TTL).await?;
            machine.update(|is_done| *is_done = next.token() > lock.token());
            Ok(())
        })
        .eventually("the lock has its next holder", |is_done| *is_done)
        .run();
}

#[test]
fn a_retry_recognises_its_own_key() {
    // The fsync takes longer than the client's first timeout. So the client retries each write, although its first
    // attempt takes effect.
    scripted::<bool>("lost-response", 1, "fsync 1200ms\nelection-timeout 5s")
        .members(1)
        .program("worker", |machine| async move {
            let lock = Lock::try_exclusive(&machine.client(), "jobs", "a", LONG_TTL).await?;
            machine.update(|is_held| *is_held = lock.is_some());
            Ok(())
        })
        .eventually("the only worker holds the lock", |is_held| *is_held)
        .run();
}

#[test]
fn a_loss_has_an_unknown_outcome_only_during_a_write() {
    async fn holder(machine: Machine<u8>, write_at_ms: u64, is_in_doubt: bool) -> Outcome {
        let write_at = sleep(Duration::from_millis(write_at_ms));
        let lock = Lock::exclusive(&machine.client(), machine.name(), "", TTL).await?;
        let work = async {
            write_at.await;
            lock.put("k", "1").await?;
            std::future::pending().await
        };
        match lock.while_held::<()>(work).await {
            Err(Error::Lost) if !is_in_doubt => {}
            Err(Error::UnknownOutcome(_)) if is_in_doubt => {}
            result => panic!("{result:?}"),
        }
        machine.update(|stopped| *stopped += 1);
        Ok(())
    }
    scripted("loss-during-write", 4, "at 1s pause all for 3s")
        .members(1)
        .program("confirmed", |machine| holder(machine, 0, false))
        .program("unconfirmed", |machine| holder(machine, 1_500, true))
        .eventually("both have stopped", |stopped| *stopped == 2)
        .run();
}

#[test]
fn a_program_tells_a_loss_from_an_unknown_outcome() {
    for (script, event) in [
        ("at 400ms pause worker for 3s", Event::Lost),
        ("at 400ms kill all", Event::UnknownOutcome),
    ] {
        scripted::<Log>("reported-loss", 4, script)
            .members(1)
            .program("worker", |machine| async move {
                Ok(program(&machine).lock(LockKind::Ordered, "jobs", "a").await?)
            })
            .eventually(script, move |log| log.events().nth(1) == Some(&event))
            .run();
    }
}
