//! Measures the time from killing the leader until a surviving member acknowledges a put.

use std::future::ready;
use std::time::{Duration, Instant};

use detcd_api::etcdserverpb::{StatusRequest, StatusResponse};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use crate::connection::{Connection, method};
use crate::dataset::Dataset;
use crate::failure::{Result, ensure};
use crate::flags::CompareFlags;
use crate::metric::{Metric, Sample};
use crate::process::Servers;

/// A put that is forwarded to the dead leader can hang until its timeout. So new puts start at this interval without
/// waiting for earlier puts.
const INTERVAL: Duration = Duration::from_millis(5);
const OUTAGE_MAX: Duration = Duration::from_secs(60);

pub(super) async fn run(servers: &mut Servers, flags: &CompareFlags) -> Result<Sample> {
    let mut endpoints = servers.endpoints();
    let data = Dataset::new("before/", 1_000, flags.value_bytes, 0);
    data.write(&endpoints).await?;
    let leader = leader(&endpoints).await?;
    endpoints.remove(leader);
    let survivors =
        [Connection::open(&endpoints[0]).await?, Connection::open(&endpoints[1]).await?];

    let killed = Instant::now();
    servers.kill(leader)?;
    let mut ticks = tokio::time::interval(INTERVAL);
    let mut puts = FuturesUnordered::new();
    for survivor in survivors.iter().cycle() {
        ensure!(killed.elapsed() < OUTAGE_MAX, "no put succeeded within {OUTAGE_MAX:?}");
        let mut acknowledged = puts.by_ref().filter(|put: &Result<i64>| ready(put.is_ok()));
        tokio::select! {
            _ = ticks.tick() => puts.push(survivor.put("after".into(), "value".into())),
            Some(_) = acknowledged.next() => break,
        }
    }
    let outage = killed.elapsed();
    data.verify(&endpoints).await?;
    Ok(Sample::from([(Metric::OutageMs, outage.as_secs_f64() * 1e3)]))
}

/// The index of the leader's endpoint.
pub(super) async fn leader(endpoints: &[String]) -> Result<usize> {
    for (index, endpoint) in endpoints.iter().enumerate() {
        let connection = Connection::open(endpoint).await?;
        let status: StatusResponse =
            connection.unary(method!("Maintenance/Status"), &StatusRequest {}).await?;
        if status.header.is_some_and(|header| header.member_id == status.leader) {
            return Ok(index);
        }
    }
    Err("the cluster has no leader".into())
}
