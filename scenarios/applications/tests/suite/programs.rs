//! Tests that ordinary tokio code runs in the simulator, and that unsupported calls fail with advice on what to use
//! instead.

use std::time::{Duration, Instant};

use detcd_sim::FailureKind::Program;
use futures_util::future::try_join_all;
use tokio::time::{interval, sleep, timeout};

use crate::{fails, idle, small};

#[test]
fn timers_and_tasks_run_in_simulated_time_on_all_machines() {
    small::<Vec<Instant>>("timers")
        .program("early", |machine| async move {
            machine.update(|times| times.push(Instant::now()));
            Ok(())
        })
        .program("late", |machine| async move {
            let step = Duration::from_millis(200);
            tokio::spawn(sleep(step)).await?;
            assert!(timeout(step, sleep(step * 9)).await.is_err());
            let mut ticks = interval(step);
            ticks.tick().await;
            ticks.tick().await;
            machine.update(|times| times.push(Instant::now()));
            Ok(())
        })
        .eventually("600 ms passed", |it| (600..=624).contains(&(it[1] - it[0]).as_millis()))
        .run();
}

#[test]
fn every_member_serves_when_the_programs_start() {
    small::<()>("first-request")
        .members(5)
        .seeds(0..4)
        .script("round-trip 40ms\nfsync 30ms")
        .program("a", |machine| async move {
            try_join_all(machine.endpoints().iter().map(|address| machine.connect(address)))
                .await?;
            Ok(())
        })
        .run();
}

#[test]
fn errors_and_panics_of_any_task_fail_the_test() {
    let test = small::<()>("error").program("a", |_| async { Err("no luck".into()) });
    fails(test, Program, "a failed: no luck");

    let test = small("panic").program("a", |machine| {
        tokio::spawn(async { panic!("in the background") });
        idle(machine)
    });
    fails(test, Program, "a panicked: in the background");

    let test = small::<()>("nested")
        .program("a", |machine| async move { machine.update(|()| machine.update(|()| Ok(()))) });
    fails(test, Program, "must not be nested");
}

/// tonic and `etcd-client` open their connections with `TcpStream::connect`, in a background task.
#[test]
fn connecting_by_address_or_name_fails_with_advice_for_etcd_clients() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let port = listener.local_addr().expect("the listener has an address").port();
    for host in ["127.0.0.1", "localhost"] {
        let test = small("connect").program("a", move |machine| {
            tokio::spawn(tokio::net::TcpStream::connect((host, port)));
            idle(machine)
        });
        fails(test, Program, "`Client::from_channel`");
    }
}

#[test]
fn unsupported_tokio_calls_fail_with_advice() {
    let test = small::<()>("socket").program("a", |_| async {
        tokio::net::TcpListener::bind("127.0.0.1:0").await?;
        Ok(())
    });
    fails(test, Program, "`Machine::channel`");

    let test = small::<()>("thread")
        .program("a", |_| async { Ok(tokio::task::spawn_blocking(|| ()).await?) });
    fails(test, Program, "`tokio::spawn`");

    let test = small::<()>("signal").program("a", |_| async { Ok(tokio::signal::ctrl_c().await?) });
    fails(test, Program, "no signals");
}
