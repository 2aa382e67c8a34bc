//! Measures how a new member catches up through a snapshot.

use detcd_api::etcdserverpb::MemberAddRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::failover::leader;
use crate::connection::{Connection, method};
use crate::dataset::Dataset;
use crate::failure::{Result, ensure};
use crate::flags::CompareFlags;
use crate::generator::generate;
use crate::meter::{Meter, settle};
use crate::metric::Sample;
use crate::probe::Probe;
use crate::process::Servers;
use crate::startup::wait_until_ready;

/// The log keeps enough entries for the concurrent puts of 50 seconds, so that one snapshot is enough.
/// The strict check would refuse a new member in the first seconds of a cluster.
pub(crate) const FLAGS: [&str; 3] =
    ["--snapshot-count=1000", "--snapshot-catchup-entries=1000", "--strict-reconfig-check=false"];
/// These puts push the data out of the log. One client sends them, so that they cannot share log entries.
const FILLING_PUTS: u64 = 2_100;

pub(super) async fn run(
    servers: &mut Servers,
    flags: &CompareFlags,
    data: &Dataset,
) -> Result<Sample> {
    let founders = servers.endpoints();
    let endpoint = &founders[leader(&founders).await?];
    let client = Connection::open(endpoint).await?;
    generate(&mut [()], FILLING_PUTS, None, async |(), _| {
        client.put("filler".into(), "value".into()).await.map(drop)
    })
    .await?;
    settle(&servers.pids(), flags).await?;

    let mut meter = Meter::start(servers.pids())?;
    let probe = Probe::start(endpoint.clone());
    let request = MemberAddRequest { peer_ur_ls: vec![servers.plan_member()?], is_learner: false };
    client.unary::<()>(method!("Cluster/MemberAdd"), &request).await?;
    // The new member may ask any founder for the membership, so all of them must have applied the change.
    for founder in &founders {
        Connection::open(founder).await?.revision().await?;
    }
    meter.include_new(servers.spawn_planned()?);
    wait_until_ready(servers).await?;
    probe.stop();
    let mut sample = meter.finish_settled(data.keys, flags).await?;
    sample.extend(probe.finish().await?);

    let joined = &servers.endpoints()[founders.len()..];
    data.verify(joined).await?;
    ensure!(has_received_snapshot(&joined[0]).await?, "the new member received no snapshot");
    Ok(sample)
}

async fn has_received_snapshot(endpoint: &str) -> Result<bool> {
    let (mut socket, mut metrics) = (TcpStream::connect(endpoint).await?, String::new());
    socket
        .write_all(format!("GET /metrics HTTP/1.0\r\nHost: {endpoint}\r\n\r\n").as_bytes())
        .await?;
    socket.read_to_string(&mut metrics).await?;
    Ok(metrics.lines().any(|line| {
        line.starts_with("etcd_network_snapshot_receive_success") && !line.ends_with(" 0")
    }))
}
