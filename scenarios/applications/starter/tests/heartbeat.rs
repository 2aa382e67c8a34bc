//! Two programs write and watch a key through etcd-client, under random faults.

use std::time::Duration;

use detcd_sim::{Machine, Outcome, Simulation};
use etcd_client::{Channel, Client, WatchOptions};
use tokio::time::sleep;
use tower::util::BoxCloneSyncService;

#[derive(Debug, Default)]
struct Seen {
    wrong_events: u64,
    works_after_faults: bool,
}

/// The application's code. It writes a key and returns the value that a watch reports.
async fn beat(mut client: Client, key: &str, value: &str) -> Option<String> {
    let revision = client.put(key, value, None).await.ok()?.header()?.revision();
    let options = WatchOptions::new().with_start_revision(revision);
    let mut watch = client.watch(key, Some(options)).await.ok()?;
    loop {
        if let Some(event) = watch.message().await.ok()??.events().first() {
            return Some(event.kv()?.value_str().ok()?.to_owned());
        }
    }
}

async fn worker(machine: Machine<Seen>) -> Outcome {
    let channel = Channel::Custom(BoxCloneSyncService::new(machine.channel()));
    let client = Client::from_channel(channel, None).await?;
    loop {
        // Both branches are ready, so `select!` picks one at random. The choice depends only on the run's seed.
        let value = tokio::select! {
            () = async {} => "tick",
            () = async {} => "tock",
        };
        tokio::select! {
            Some(watched) = beat(client.clone(), machine.name(), value) => {
                machine.event(format!("wrote {value} and saw {watched}"));
                machine.update(|seen| {
                    seen.wrong_events += u64::from(watched != value);
                    seen.works_after_faults = machine.faults_are_over();
                });
            }
            () = sleep(Duration::from_secs(2)) => machine.event("gave up"),
        }
        sleep(Duration::from_millis(500)).await;
    }
}

#[test]
fn heartbeats_survive_faults() {
    Simulation::<Seen>::new("heartbeat")
        .programs("worker", 2, worker)
        .always("a watch shows what was written", |seen| seen.wrong_events == 0)
        .eventually("heartbeats continue", |seen| seen.works_after_faults)
        .run();
}
