//! Measures how late the keys of many leases disappear if the leases expire together.

use std::time::{Duration, Instant};

use detcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use futures_util::future::try_join_all;

use super::leases;
use crate::connection::{Connection, method};
use crate::dataset::Dataset;
use crate::failure::{Result, ensure};
use crate::flags::CompareFlags;
use crate::generator::generate;
use crate::meter::Meter;
use crate::metric::{Metric, Sample};
use crate::probe::Probe;
use crate::process::Servers;

/// The measurement begins this long before the first expiry, so that it notices keys that disappear early.
const LEAD: Duration = Duration::from_millis(100);

pub(super) async fn run(servers: &Servers, flags: &CompareFlags, data: &Dataset) -> Result<Sample> {
    // The first lease must live until the last one is granted.
    let seconds = 2 + flags.scaled(13);
    let (client, ttl) = (Connection::to_first(servers).await?, Duration::from_secs(seconds));
    leases::write(&client, data, seconds as i64).await?;
    let mut watch = client.stream(method!("Watch/Watch")).await?;
    watch
        .send(&WatchRequest::from(WatchCreateRequest::between(data.key(0), data.key(data.keys))))?;
    ensure!(watch.receive::<WatchResponse>().await?.created, "the watcher was not created");

    // Renewals are much faster than grants, so they bring the deadlines close together.
    let mut streams =
        try_join_all((0..100).map(|_| client.stream(method!("Lease/LeaseKeepAlive")))).await?;
    let first_due = Instant::now() + ttl;
    generate(&mut streams, data.keys, None, async |call, number| {
        leases::renew(call, leases::id(number), seconds as i64).await
    })
    .await?;
    let last_due = Instant::now() + ttl;

    tokio::time::sleep_until((first_due - LEAD).into()).await;
    let meter = Meter::start(servers.pids())?;
    let probe = Probe::start(servers.endpoints().remove(0));
    let mut deleted = 0;
    while deleted < data.keys {
        let response: WatchResponse = watch.receive().await?;
        ensure!(!response.canceled, "the server canceled the watcher");
        ensure!(Instant::now() >= first_due, "a lease expired early");
        deleted += response.events.len() as u64;
    }
    let late = last_due.elapsed();
    probe.stop();
    let mut sample = meter.finish_settled(data.keys, flags).await?;
    sample.extend(probe.finish().await?);
    sample.insert(Metric::LateSeconds, late.as_secs_f64());
    data.verify_gone(&client).await?;
    Ok(sample)
}
