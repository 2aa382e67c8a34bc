//! Three workers issue invoice numbers under a lock with a lease of two seconds.
//!
//! Without fencing, the simulator finds two invoices with one number: a worker stalls, its lease expires, and it
//! writes although another worker has held the lock since. With fencing, the store refuses that write.

use std::process::ExitCode;
use std::time::Duration;

use detcd_sim::client::Client;
use detcd_sim::client::api::etcdserverpb::{
    Compare, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, TxnRequest,
};
use detcd_sim::{Machine, Outcome, Simulation};
use tokio::time::{sleep, timeout};

#[derive(Debug, Default)]
struct Invoices {
    numbers: Vec<u64>,
    issued_after_faults: bool,
    refused: u64,
}

fn simulation(name: &str, is_fenced: bool) -> Simulation<Invoices> {
    Simulation::<Invoices>::new(name)
        .programs("worker", 3, move |machine| worker(machine, is_fenced))
        .always("no number is issued twice", |it| {
            it.numbers.split_last().is_none_or(|(last, earlier)| !earlier.contains(last))
        })
        .eventually("work continues", |it| it.issued_after_faults)
}

fn with_fencing() -> Simulation<Invoices> {
    simulation("fenced-lock-worker", true).sometimes("a late write is refused", |it| it.refused > 0)
}

async fn worker(machine: Machine<Invoices>, is_fenced: bool) -> Outcome {
    let client = machine.client();
    loop {
        // Ignores errors and timeouts, which are expected during faults. The next iteration tries again.
        _ = timeout(Duration::from_secs(10), issue(&machine, &client, is_fenced)).await;
        sleep(Duration::from_millis(machine.random(300..900))).await;
    }
}

async fn issue(machine: &Machine<Invoices>, client: &Client, is_fenced: bool) -> Outcome {
    let lease = client.lease().lease_grant(LeaseGrantRequest { ttl: 2, id: 0 }).await?;
    let lease = lease.into_inner().id;
    let lock = PutRequest { key: "lock".into(), lease, ..Default::default() };
    let locked =
        client.kv().txn(put_if(Some(Compare::created_at("lock", 0)), lock)).await?.into_inner();
    if !locked.succeeded {
        return Ok(());
    }
    let token = locked.header.unwrap_or_default().revision;

    let last = client.kv().range(RangeRequest::key("last")).await?;
    let number = match last.into_inner().kvs.first() {
        Some(last) => str::from_utf8(&last.value)?.parse::<u64>()? + 1,
        None => 1,
    };
    machine.event(format!("has the lock and prepares invoice {number}"));
    sleep(Duration::from_millis(500)).await;

    // With fencing, the write succeeds only if this worker still holds the lock.
    let fence = is_fenced.then(|| Compare::created_at("lock", token));
    let put = PutRequest::new("last", number.to_string());
    if client.kv().txn(put_if(fence, put)).await?.into_inner().succeeded {
        machine.event(format!("issues invoice {number}"));
        machine.update(|it| {
            it.numbers.push(number);
            it.issued_after_faults = machine.faults_are_over();
        });
    } else {
        machine.update(|it| it.refused += 1);
    }
    client.lease().lease_revoke(LeaseRevokeRequest { id: lease }).await?;
    Ok(())
}

fn put_if(condition: Option<Compare>, put: PutRequest) -> TxnRequest {
    let success = vec![put.into()];
    TxnRequest { compare: condition.into_iter().collect(), success, failure: Vec::new() }
}

fn main() -> ExitCode {
    let test = match std::env::args_os().nth(1) {
        None => simulation("lock-worker", false),
        Some(flag) if flag == "--fencing" => with_fencing(),
        Some(_) => {
            eprintln!("usage: lock_worker [--fencing]");
            return ExitCode::from(2);
        }
    };
    if let Err(failure) = test.try_run() {
        eprintln!("{failure}");
        return ExitCode::FAILURE;
    }
    eprintln!("all seeds passed");
    ExitCode::SUCCESS
}

#[test]
fn random_faults_find_the_bug_and_fencing_fixes_it() {
    let found = simulation("lock-worker", false).seeds(0..100).try_run().unwrap_err();
    assert_eq!(found.kind, detcd_sim::FailureKind::Always, "{found}");
    let seed = found.seed.unwrap();

    let scripted = simulation("lock-worker", false).script(&found.script).seeds(seed..seed + 1);
    assert_eq!(scripted.try_run().unwrap_err().to_string(), found.to_string());

    with_fencing().seeds(seed..seed + 2).run();
}
