//! Tests the effect of each fault on a program, and that clients reconnect to another member.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_client::api::etcdserverpb::PutRequest;
use detcd_sim::{FailureKind, Machine, Outcome};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};

use crate::{fails, idle, small};

#[derive(Debug, Default, PartialEq)]
struct Symptoms {
    starts: u32,
    timer_was_late: bool,
    peer_heard_nothing: bool,
    peer_saw_close: bool,
}

const LATE: Duration = Duration::from_millis(250);

async fn sender(machine: Machine<Symptoms>) -> Outcome {
    machine.update(|it| it.starts += 1);
    let mut stream = machine.connect("peer:7000").await?;
    loop {
        stream.write_u8(1).await?;
        let start = Instant::now();
        sleep(Duration::from_millis(20)).await;
        machine.update(|it| it.timer_was_late |= start.elapsed() > LATE);
    }
}

async fn peer(machine: Machine<Symptoms>) -> Outcome {
    let listener = machine.listen(7000).await?;
    let mut stream = listener.accept().await?;
    loop {
        match timeout(LATE, stream.read_u8()).await {
            Ok(Ok(_)) => {}
            Ok(Err(_)) => break,
            Err(_) => machine.update(|it| it.peer_heard_nothing = true),
        }
    }
    machine.update(|it| it.peer_saw_close = true);
    std::future::pending().await
}

#[test]
fn each_fault_of_a_program_has_its_symptoms() {
    for (script, starts, timer_was_late, peer_heard_nothing, peer_saw_close) in [
        ("", 1, false, false, false),
        ("\u{feff}\r\nat 200ms kill a\r\n", 2, false, false, true),
        ("at 200ms kill a\nat 300ms restart a\nat 400ms kill a", 3, false, false, true),
        ("at 200ms power-loss a", 2, false, true, false),
        ("at 200ms..300ms pause a for 400ms", 1, true, true, false),
        ("at 200ms pause a for 1m", 1, true, true, false),
        ("at 200ms pause a for 1m\nat 600ms kill a", 2, false, true, true),
        ("at 200ms isolate a for 400ms\nat 250ms heal", 1, false, true, false),
    ] {
        let expected = Symptoms { starts, timer_was_late, peer_heard_nothing, peer_saw_close };
        let test = small("symptoms").script(script).program("a", sender).program("peer", peer);
        test.eventually(script, move |seen| *seen == expected).run();
    }
}

#[test]
fn an_ineffective_step_or_a_missed_minimum_is_inconclusive() {
    for (script, message) in [
        ("at 500ms restart a", "had no effect"),
        ("at 500ms pause a for 0s", "had no effect"),
        ("at 500ms isolate a for 0s", "had no effect"),
        ("at 500ms kill learner", "had no effect"),
        ("check crashes >= 1", "too little happened"),
    ] {
        let test = small("idle-step").script(script).program("a", idle);
        fails(test, FailureKind::Inconclusive, message);
    }
}

/// Every member accepts every request (S11), so a client can continue on another member when its first member fails.
#[test]
fn a_client_leaves_a_member_that_is_down_silent_or_cut_off() {
    for fault in ["kill 1", "pause 1 for 1m", "partition {1} {2 3}"] {
        small::<BTreeSet<u64>>("reconnect")
            .members(3)
            .duration(Duration::from_secs(6))
            .script(&format!("at 500ms {fault}"))
            .program("writer", |machine| async move {
                let network = machine.clone();
                let channel =
                    detcd_client::Channel::with_connector(machine.endpoints(), move |to| {
                        let network = network.clone();
                        async move { network.connect(&to).await }
                    })?;
                let mut kv = channel.client().kv();
                while !machine.faults_are_over() {
                    let put = kv.put(PutRequest::new("k", ""));
                    if let Ok(Ok(response)) = timeout(Duration::from_millis(500), put).await {
                        let member = response.into_inner().header.unwrap().member_id;
                        machine.update(|members| members.insert(member));
                    }
                    sleep(Duration::from_millis(300)).await;
                }
                Ok(())
            })
            .eventually(fault, |members| members.len() > 1)
            .run();
    }
}
