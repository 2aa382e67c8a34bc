//! All cases and their targets.

use std::fmt;

use crate::failure::{Result, ensure};
use crate::flags::CompareFlags;
use crate::metric::Metric;
use crate::swarm::{Call, List, Order, Resume};
use crate::workloads::large_store::Step;
use crate::workloads::production::Production;
use crate::workloads::requests::{Request, Requests};

#[derive(Debug)]
pub(crate) struct Case {
    pub name: &'static str,
    pub title: &'static str,
    pub members: usize,
    pub workload: Workload,
    pub targets: &'static [(Metric, Target)],
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Workload {
    Small(Small),
    Large(Step),
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Small {
    Requests(Requests),
    Kubernetes,
    FanOut,
    CatchUp,
    IdleOnOneStream,
    IdleOnOwnStreams,
    Failover,
    Production(Production),
    Sweep(Call),
}

/// `AtMost` and `AtLeast` limit the ratio detcd / etcd. `DetcdAtMost` limits detcd's own value.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Target {
    AtMost(f64),
    AtLeast(f64),
    DetcdAtMost(f64),
}

impl fmt::Display for Target {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtMost(limit) => write!(out, "≤ {limit}"),
            Self::AtLeast(limit) => write!(out, "≥ {limit}"),
            Self::DetcdAtMost(limit) => write!(out, "detcd ≤ {limit}"),
        }
    }
}

const fn case(
    name: &'static str,
    title: &'static str,
    members: usize,
    workload: Workload,
    targets: &'static [(Metric, Target)],
) -> Case {
    Case { name, title, members, workload, targets }
}

const fn closed_loop(request: Request, clients: usize, operations: u64) -> Workload {
    Workload::Small(Small::Requests(Requests { request, clients, operations, rate: None }))
}

const fn production(workload: Production) -> Workload {
    Workload::Small(Small::Production(workload))
}

const fn sweep(name: &'static str, title: &'static str, call: Call) -> Case {
    let targets =
        &[(Metric::CpuPerThousand, Target::AtMost(1.0)), (Metric::PeakMb, Target::AtMost(1.0))];
    case(name, title, 1, Workload::Small(Small::Sweep(call)), targets)
}

const LIST: List = List { width: 100, ..List::GET };
const FIRST: List = List { limit: 10, ..LIST };

const NO_SLOW_PUT: (Metric, Target) = (Metric::LongestPutMs, Target::DetcdAtMost(250.0));

const OPEN_LOOP_PUTS: Requests =
    Requests { request: Request::Put, clients: 100, operations: 2_000, rate: Some(2_000) };

/// The cases in the order in which they run.
#[rustfmt::skip]
pub(crate) const CASES: &[Case] = {
    use Metric::{BlockedShare, CpuPerThousand as Cpu, DiskMb, OutageMs, P50Ms, PeakMb, Seconds, Throughput};
    use Target::{AtLeast, AtMost, DetcdAtMost};
    use Workload::Large;
    &[
        case("put", "put, 1,000 clients", 1,
            closed_loop(Request::Put, 1_000, 20_000), &[(Cpu, AtMost(0.3)), (Throughput, AtLeast(1.7))]),
        case("put-single", "put, 1 client", 1,
            closed_loop(Request::Put, 1, 700), &[(P50Ms, AtMost(0.6))]),
        case("put-open", "put, open loop", 1,
            Workload::Small(Small::Requests(OPEN_LOOP_PUTS)), &[]),
        case("range", "linearizable range of one key, 100 clients", 1,
            closed_loop(Request::Range, 100, 20_000), &[(Cpu, AtMost(0.4))]),
        case("range-serializable", "serializable range of one key, 100 clients", 1,
            closed_loop(Request::SerializableRange, 100, 20_000), &[(Cpu, AtMost(0.3))]),
        case("range-limit", "range, limit 100 of 100,000 keys", 1,
            closed_loop(Request::LimitedRange, 10, 300), &[(Throughput, AtLeast(79.0))]),
        case("txn", "txn of 8 puts, 100 clients", 1,
            closed_loop(Request::Txn, 100, 4_000), &[(Cpu, AtMost(0.4))]),
        case("stm", "compare-and-swap (STM), 100 clients", 1,
            closed_loop(Request::CompareAndSwap, 100, 5_000), &[(Cpu, AtMost(0.4))]),
        case("keep-alive", "lease keep-alive, 100 clients", 1,
            closed_loop(Request::KeepAlive, 100, 50_000), &[(Cpu, AtMost(0.5))]),
        case("watch", "one key, 1,000 watchers", 1,
            Workload::Small(Small::FanOut), &[(Throughput, AtLeast(2.0)), (Cpu, AtMost(0.4))]),
        case("watch-catch-up", "2,000 watchers catching up", 1,
            Workload::Small(Small::CatchUp), &[(Throughput, AtLeast(1.5))]),
        case("watch-idle", "10,000 idle watchers on one stream", 1,
            Workload::Small(Small::IdleOnOneStream), &[(PeakMb, AtMost(0.6))]),
        case("watch-idle-streams", "10,000 idle watchers, one stream each", 1,
            Workload::Small(Small::IdleOnOwnStreams), &[(PeakMb, AtMost(0.3))]),
        case("kubernetes", "model of a Kubernetes API server, 8,000 operations", 1,
            Workload::Small(Small::Kubernetes), &[(Cpu, AtMost(0.4))]),
        case("put-3", "put, 1,000 clients, 3 members", 3,
            closed_loop(Request::Put, 1_000, 12_000), &[(Cpu, AtMost(0.3)), (Throughput, AtLeast(2.0))]),
        case("range-3", "linearizable range of one key, 100 clients, 3 members", 3,
            closed_loop(Request::Range, 100, 15_000), &[(Cpu, AtMost(0.4))]),
        case("txn-3", "txn of 8 puts, 100 clients, 3 members", 3,
            closed_loop(Request::Txn, 100, 2_000), &[(Cpu, AtMost(0.4))]),
        case("stm-3", "compare-and-swap (STM), 100 clients, 3 members", 3,
            closed_loop(Request::CompareAndSwap, 100, 3_000), &[(Cpu, AtMost(0.4))]),
        case("failover", "leader killed, 3 members", 3,
            Workload::Small(Small::Failover), &[(OutageMs, AtMost(0.2))]),
        case("range-token", "range of one key with an RS256 token, 100 clients", 1,
            production(Production::TokenReads), &[(Cpu, AtMost(0.3))]),
        case("range-random", "random reads of 4 KB in 400 MB, 100 clients", 1,
            production(Production::RandomReads), &[(Cpu, AtMost(0.4))]),
        case("connect-tls", "new mutual TLS connections", 1,
            production(Production::Connections), &[(Cpu, AtMost(0.5))]),
        case("put-memory", "puts to a store of 1,000 keys, 100 clients", 1,
            production(Production::SmallStore), &[(PeakMb, AtMost(0.6))]),
        case("lease-expiry", "20,000 leases expire together", 1,
            production(Production::LeaseExpiry), &[(Metric::LateSeconds, DetcdAtMost(2.0)), NO_SLOW_PUT]),
        case("put-large-3", "put of 1 MB, 6 clients, 3 members", 3,
            production(Production::LargePuts), &[(Cpu, AtMost(0.5))]),
        case("new-member-3", "a fourth member catches up with 300 MB", 3,
            production(Production::NewMember), &[(Cpu, AtMost(0.3)), (Seconds, AtMost(0.3)), NO_SLOW_PUT]),
        case("idle-3", "3 idle members", 3,
            production(Production::Idle), &[(Cpu, AtMost(0.3))]),
        sweep("rpc-get", "secured range of one key", Call::List(List::GET)),
        sweep("rpc-list", "secured range of 100 keys", Call::List(LIST)),
        sweep("rpc-count", "secured count of 100 keys", Call::List(List { count_only: true, ..LIST })),
        sweep("rpc-keys", "secured range of 100 keys, keys only", Call::List(List { keys_only: true, ..LIST })),
        sweep("rpc-limit", "secured first 10 of 100 keys", Call::List(FIRST)),
        sweep("rpc-sort-key", "secured last 10 of 100 keys", Call::List(List { order: Order::Descending, ..FIRST })),
        sweep("rpc-sort-value", "secured first 10 of 100 keys by value",
            Call::List(List { order: Order::Value, ..FIRST })),
        sweep("rpc-old-revision", "secured 100 keys at an old revision", Call::List(List { is_old: true, ..LIST })),
        sweep("rpc-put", "secured put", Call::Put { prev_kv: false }),
        sweep("rpc-put-prev", "secured put with prev_kv", Call::Put { prev_kv: true }),
        sweep("rpc-txn", "secured txn of a comparison and a put", Call::Txn { compares: 1, reads: 0, puts: 1 }),
        sweep("rpc-delete", "secured put and delete of one key", Call::Delete { keys: 1, prev_kv: false }),
        sweep("rpc-delete-prev", "secured put and delete of 10 keys with prev_kv", Call::Delete { keys: 10, prev_kv: true }),
        sweep("rpc-lease-grant", "secured lease grant", Call::Grant),
        sweep("rpc-lease-revoke", "secured lease grant, put and revoke", Call::Revoke),
        sweep("rpc-keep-alive", "secured lease keep-alive", Call::KeepAlive),
        sweep("rpc-lease-ttl", "secured lease time to live", Call::TimeToLive),
        sweep("rpc-lease-list", "secured list of 500 leases", Call::Leases),
        sweep("rpc-lock", "secured grant, lock, read and unlock", Call::Lock),
        sweep("rpc-election", "secured grant, campaign, proclaim, leader and resign", Call::Election),
        sweep("rpc-watch-create", "secured watch create and cancel", Call::Watch),
        sweep("rpc-watch-catch-up", "secured watch of 1,000 past events with prev_kv",
            Call::Resume(Resume { watchers: 1, width: 500, prev_kv: true })),
        sweep("rpc-member-list", "secured member list", Call::MemberList),
        sweep("rpc-status", "secured status", Call::Status),
        sweep("rpc-hash", "secured hash of the database", Call::Hash),
        sweep("rpc-hash-kv", "secured hash of 5,000 keys", Call::HashKv),
        case("load", "load", 1, Large(Step::Load), &[
            (Seconds, AtMost(0.5)), (PeakMb, AtMost(0.6)), (DiskMb, AtMost(1.0)), (Metric::WriteCallsMb, AtMost(1.0)),
        ]),
        case("rest", "no operation", 1, Large(Step::Rest), &[]),
        case("restart", "restart after kill -9", 1,
            Large(Step::Restart), &[(Seconds, AtMost(0.1))]),
        case("scan-stream", "RangeStream of all keys", 1,
            Large(Step::RangeStream), &[(Seconds, AtMost(0.3)), (PeakMb, AtMost(0.3))]),
        case("scan-keys", "scan in pages of 10,000, keys only", 1,
            Large(Step::KeyPages), &[(Seconds, AtMost(0.05))]),
        case("scan-pages", "scan in pages of 10,000", 1,
            Large(Step::Pages), &[(Seconds, AtMost(0.06))]),
        case("snapshot", "snapshot save", 1,
            Large(Step::Save), &[(Seconds, AtMost(0.6)), NO_SLOW_PUT]),
        case("restore", "snapshot restore", 1,
            Large(Step::Restore), &[(Seconds, AtMost(0.7))]),
        case("scan-whole", "scan in one request", 1,
            Large(Step::WholeScan), &[(Seconds, AtMost(0.6)), (PeakMb, AtMost(0.4))]),
        case("compact", "physical compaction", 1, Large(Step::Compact), &[
            (Seconds, AtMost(0.3)), (Cpu, AtMost(0.5)), (Metric::DatabaseGrowth, DetcdAtMost(1.3)), NO_SLOW_PUT,
        ]),
        case("defragment", "defragment", 1,
            Large(Step::Defragment), &[(Seconds, AtMost(0.5)), (BlockedShare, DetcdAtMost(0.5))]),
    ]
};

impl Case {
    fn group(&self) -> &'static str {
        match self.workload {
            // The groups "small" and "large" train the optimizer of the release package. These two must not.
            Workload::Small(Small::Production(_)) => "production",
            Workload::Small(Small::Sweep(_)) => "sweep",
            Workload::Small(_) => "small",
            Workload::Large(_) => "large",
        }
    }

    fn matches(&self, name: &str) -> bool {
        [self.name, self.group(), "all"].contains(&name)
    }
}

pub(crate) fn select(flags: &CompareFlags) -> Result<Vec<&'static Case>> {
    for name in flags.cases.iter().chain(&flags.skip) {
        let is_known = CASES.iter().any(|case| case.matches(name));
        ensure!(is_known, "there is no case {name:?}; the command \"cases\" lists them");
    }
    let is_in = |case: &Case, names: &[String]| names.iter().any(|name| case.matches(name));
    let selected: Vec<_> = CASES
        .iter()
        .filter(|case| is_in(case, &flags.cases) && !is_in(case, &flags.skip))
        .collect();
    ensure!(!selected.is_empty(), "--skip leaves no case to run");
    Ok(selected)
}

/// One line for each case, with its name, group and title.
pub(crate) fn list() -> String {
    let line = |case: &Case| format!("{:20}{:12}{}\n", case.name, case.group(), case.title);
    CASES.iter().map(line).collect()
}
