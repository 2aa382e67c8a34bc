//! Measures the operations whose cost grows with the store, on detcd and a real etcd in turns.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use detcd_api::Client;
use detcd_api::etcdserverpb::request_op::Request;
use detcd_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, PutRequest, RangeRequest, RequestOp, SnapshotRequest,
    TxnRequest,
};
use detcd_node::grpc::Channel;
use tonic::Status;

use crate::load::{self, Error};
use crate::process::{Program, Servers, cpu_time, peak_memory};

const READY_LIMIT: Duration = Duration::from_secs(30);
static VALUE: [u8; 256] = [b'v'; 256];
const PUTS_PER_TXN: usize = 100;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Step {
    /// Writes every key, in an order unrelated to the order of the keys.
    Load,
    /// Reads all keys and values with one request.
    Scan,
    Snapshot,
    /// Writes every key again, so that the compaction has one old version of each key to remove.
    Overwrite,
    Compact,
    Defragment,
}

impl Step {
    pub const ALL: [Self; 6] =
        [Self::Load, Self::Scan, Self::Snapshot, Self::Overwrite, Self::Compact, Self::Defragment];

    /// Runs this step. `Scan` fails unless it finds exactly `keys` keys.
    pub async fn run(self, client: &Client<Channel>, keys: u32) -> Result<(), Status> {
        match self {
            Self::Load | Self::Overwrite => write(client, keys).await,
            Self::Scan => scan(client, keys).await,
            Self::Snapshot => {
                let mut pieces =
                    client.maintenance().snapshot(SnapshotRequest {}).await?.into_inner();
                while pieces.message().await?.is_some() {}
                Ok(())
            }
            Self::Compact => {
                let any = RangeRequest { key: "a".into(), ..Default::default() };
                let revision =
                    client.kv().range(any).await?.into_inner().header.unwrap_or_default().revision;
                client.kv().compact(CompactionRequest { revision, physical: true }).await.map(drop)
            }
            Self::Defragment => {
                client.maintenance().defragment(DefragmentRequest {}).await.map(drop)
            }
        }
    }
}

async fn write(client: &Client<Channel>, keys: u32) -> Result<(), Status> {
    let put = |number: u32| {
        // Multiplying by an odd constant is a bijection on `u32`, so the keys are shuffled but stay distinct.
        let key = format!("k{:08x}", number.wrapping_mul(0x9e37_79b1)).into();
        let put = PutRequest { key, value: VALUE.as_slice().into(), ..Default::default() };
        RequestOp { request: Some(Request::RequestPut(put)) }
    };
    for first in (0..keys).step_by(PUTS_PER_TXN) {
        let success = (first..keys).take(PUTS_PER_TXN).map(put).collect();
        client.kv().txn(TxnRequest { success, ..Default::default() }).await?;
    }
    Ok(())
}

async fn scan(client: &Client<Channel>, keys: u32) -> Result<(), Status> {
    let all = RangeRequest { key: "k".into(), range_end: "l".into(), ..Default::default() };
    let found = client.kv().range(all).await?.into_inner().kvs.len();
    if found == keys as usize {
        Ok(())
    } else {
        Err(Status::data_loss(format!("the scan found {found} of {keys} keys")))
    }
}

/// `[wall seconds, server CPU seconds, server peak RSS in MB since its start]`.
type Cost = [f64; 3];

/// Runs all steps `rounds` times on new servers, and returns a Markdown table. `programs` are detcd and etcd.
pub async fn compare(
    programs: &[Program; 2],
    keys: u32,
    rounds: usize,
    folder: &Path,
) -> Result<String, Error> {
    let mut costs: BTreeMap<Step, Vec<[Cost; 2]>> = BTreeMap::new();
    for round in 0..rounds {
        let start = |at: usize| Servers::start(&programs[at], 1, folder);
        let servers = [start(0)?, start(1)?];
        for step in Step::ALL {
            let mut pair = [Cost::default(); 2];
            for at in [round % 2, 1 - round % 2] {
                pair[at] = measure(step, &servers[at], keys).await?;
            }
            costs.entry(step).or_default().push(pair);
        }
    }
    let rows = costs.iter().map(|(step, pairs)| {
        let cells = [0, 1, 2]
            .map(|column| cell(pairs.iter().map(|pair| pair.map(|cost| cost[column])).collect()));
        format!("| {step:?} | {} |\n", cells.join(" | "))
    });
    Ok(format!(
        "| step | seconds | CPU seconds | peak MB so far |\n|---|---|---|---|\n{}",
        rows.collect::<String>()
    ))
}

async fn measure(step: Step, server: &Servers, keys: u32) -> Result<Cost, Error> {
    let (endpoints, pids) = (server.endpoints(), server.pids());
    load::ready(&endpoints, READY_LIMIT).await?;
    let client = load::connect(&endpoints[0]).await?;
    let (cpu, begin) = (cpu_time(&pids)?, Instant::now());
    step.run(&client, keys).await.map_err(|status| Error::Request(Box::new(status)))?;
    let (elapsed, cpu) = (begin.elapsed(), cpu_time(&pids)? - cpu);
    let memory = peak_memory(pids[0]).map_or(f64::NAN, |bytes| bytes as f64 / 1e6);
    Ok([elapsed.as_secs_f64(), cpu.as_secs_f64(), memory])
}

/// Formats a table cell: the round with the median detcd/etcd ratio, then the lowest and highest ratio.
fn cell(mut rounds: Vec<[f64; 2]>) -> String {
    let ratio = |[detcd, etcd]: [f64; 2]| detcd / etcd;
    rounds.sort_by(|a, b| ratio(*a).total_cmp(&ratio(*b)));
    let [lowest, median, highest] =
        [0, rounds.len() / 2, rounds.len() - 1].map(|at| ratio(rounds[at]));
    let [detcd, etcd] = rounds[rounds.len() / 2];
    format!("{detcd:.1} / {etcd:.1} = {median:.2} ({lowest:.2} to {highest:.2})")
}
