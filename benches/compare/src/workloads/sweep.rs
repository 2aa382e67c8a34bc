//! Workloads of the swarm with one fixed call, mutual TLS and authentication.

use std::time::Duration;

use crate::failure::Result;
use crate::flags::CompareFlags;
use crate::metric::Sample;
use crate::process::Servers;
use crate::swarm::{Call, Content, Length, Plan, Store, Target, Tokens};

const CLIENTS: usize = 20;
const READ_TIME: Duration = Duration::from_secs(1);
/// The number of writes is fixed, because the faster server would otherwise have to store more.
const WRITES: u64 = 4_000;

pub(super) fn plan(call: Call, flags: &CompareFlags) -> Plan {
    let (keys, value_bytes) = (flags.scaled(5_000), flags.value_bytes.into());
    let store = Store {
        keys,
        key_bytes: 16,
        value_bytes,
        content: Content::Random,
        is_shuffled: true,
        versions: 2,
        keys_per_revision: (1_000_000 / value_bytes).min(100),
        leases: flags.scaled(500),
    };
    Plan {
        seed: 0,
        members: 1,
        has_tls: true,
        tokens: Some(Tokens::Simple),
        store,
        compacts: false,
        hot_keys: keys,
        mix: vec![(call, 1)],
        watchers: None,
        clients: CLIENTS,
        connections: 2,
        target: Target::Leader,
    }
}

pub(super) async fn run(call: Call, servers: &Servers, flags: &CompareFlags) -> Result<Sample> {
    let (operations, time) = match call.writes() {
        true => (flags.scaled(WRITES), Duration::ZERO),
        false => (CLIENTS as u64, flags.scaled_time(READ_TIME)),
    };
    let length =
        Length { operations, time, rate: flags.rate, waits_for_commits: flags.percent > 1 };
    Ok(plan(call, flags).measure(servers, length).await?.0)
}
