//! Draws a workload from a seed.

use std::fmt;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::call::{Call, List, Order, Resume};

/// These limits keep the load of a store, and the operations that run at once, within a few seconds of etcd's time.
const STORED_BYTES_MAX: u64 = 200_000_000;
const STORED_ROWS_MAX: u64 = 150_000;
const LOAD_REQUESTS_MAX: u64 = 5_000;
const CONCURRENT_ROWS_MAX: u64 = 200_000;
const CONCURRENT_BYTES_MAX: u64 = 200_000_000;
/// Below etcd's default limit for a request.
const REQUEST_BYTES_MAX: u64 = 1_000_000;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Plan {
    pub seed: u64,
    pub members: usize,
    pub has_tls: bool,
    pub tokens: Option<Tokens>,
    pub store: Store,
    /// Whether the first operation compacts all versions before the last.
    pub compacts: bool,
    /// The calls begin at this many different keys.
    pub hot_keys: u64,
    /// Each call with its weight.
    pub mix: Vec<(Call, u64)>,
    pub watchers: Option<Watchers>,
    pub clients: usize,
    pub connections: usize,
    pub target: Target,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tokens {
    Simple,
    Signed,
}

/// The members that clients call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    Leader,
    Follower,
    All,
}

/// The data that is written before the measurement.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Store {
    pub keys: u64,
    pub key_bytes: usize,
    pub value_bytes: u64,
    pub content: Content,
    pub is_shuffled: bool,
    /// How often each key is written.
    pub versions: u64,
    pub keys_per_revision: u64,
    pub leases: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    Random,
    Pods,
    Repetitive,
}

/// Watchers that follow the writes during the measurement.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Watchers {
    pub count: u64,
    pub per_stream: u64,
    pub width: u64,
    pub prev_kv: bool,
}

struct Dice(StdRng);

impl Dice {
    /// Each order of magnitude is equally likely.
    fn size(&mut self, least: u64, most: u64) -> u64 {
        let most = most.max(least);
        let exponent = self.0.random_range((least as f64).ln()..((most + 1) as f64).ln());
        (exponent.exp() as u64).clamp(least, most)
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.0.random_ratio(1, count)
    }

    /// Zero in half of the cases.
    fn maybe(&mut self, most: u64) -> u64 {
        if self.one_in(2) { 0 } else { self.size(1, most) }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.0.random_range(..choices.len())]
    }
}

impl Plan {
    pub(crate) fn draw(seed: u64) -> Self {
        let dice = &mut Dice(StdRng::seed_from_u64(seed));
        let (members, store) = (dice.pick(&[1, 3]), Store::draw(dice));
        let mix: Vec<_> =
            (0..dice.size(1, 6)).map(|_| (draw_call(dice, &store), dice.size(1, 20))).collect();
        let rows = mix.iter().map(|(call, _)| call.rows(&store)).fold(1, u64::max);
        let rows_max = CONCURRENT_ROWS_MAX.min(CONCURRENT_BYTES_MAX / store.value_bytes);
        let clients = dice.size(1, (rows_max / rows).min(500));
        let watchers = dice.one_in(2).then(|| {
            let count = dice.size(1, 1_000);
            let (per_stream, width) = (dice.size(1, count), dice.size(1, store.keys));
            Watchers { count, per_stream, width, prev_kv: dice.one_in(2) }
        });
        Self {
            seed,
            members,
            has_tls: dice.one_in(2),
            tokens: dice.pick(&[None, None, Some(Tokens::Simple), Some(Tokens::Signed)]),
            store,
            compacts: dice.one_in(4),
            hot_keys: if dice.one_in(2) { store.keys } else { dice.size(1, store.keys) },
            mix,
            watchers,
            clients: clients as usize,
            connections: dice.size(1, clients) as usize,
            target: match members {
                1 => Target::Leader,
                _ => dice.pick(&[Target::Leader, Target::Follower, Target::All]),
            },
        }
    }

    pub(super) fn writes(&self) -> bool {
        self.compacts || self.mix.iter().any(|(call, _)| call.writes())
    }

    /// The same calls on a store with `percent` of the keys.
    pub(crate) fn scaled(mut self, percent: u64) -> Self {
        self.store.keys = (self.store.keys * percent).div_ceil(100);
        self.hot_keys = (self.hot_keys * percent).div_ceil(100);
        self
    }
}

impl Store {
    fn draw(dice: &mut Dice) -> Self {
        let (value_bytes, versions) = (dice.size(8, 32_768), dice.size(1, 8));
        let rows_max = STORED_ROWS_MAX.min(STORED_BYTES_MAX / value_bytes);
        let keys = dice.size(500, rows_max / versions);
        let least = (keys * versions).div_ceil(LOAD_REQUESTS_MAX);
        Self {
            keys,
            key_bytes: dice.size(16, 128) as usize,
            value_bytes,
            content: dice.pick(&[Content::Random, Content::Pods, Content::Repetitive]),
            is_shuffled: dice.one_in(2),
            versions,
            keys_per_revision: dice.size(least, (REQUEST_BYTES_MAX / value_bytes).min(100)),
            leases: dice.size(1, 2_000),
        }
    }
}

fn draw_call(dice: &mut Dice, store: &Store) -> Call {
    let per_request = REQUEST_BYTES_MAX / store.value_bytes;
    let width = dice.size(1, (4 * per_request).min(store.keys).min(5_000));
    let list = List {
        width,
        limit: dice.maybe(width),
        order: dice.pick(&[Order::Key, Order::Key, Order::Descending, Order::Value]),
        keys_only: dice.one_in(4),
        count_only: dice.one_in(8),
        serializable: dice.one_in(3),
        is_old: dice.one_in(4),
    };
    let get =
        Call::List(List { serializable: list.serializable, is_old: list.is_old, ..List::GET });
    let (prev_kv, keys) = (dice.one_in(2), dice.size(1, per_request.min(60)));
    let txn =
        Call::Txn { compares: dice.maybe(keys), reads: dice.maybe(60), puts: dice.maybe(keys) };
    let rows_max = 100_000.min(50 * per_request);
    let watchers = dice.size(1, (rows_max / store.versions / width).min(200));
    let resume = Call::Resume(Resume { watchers, width, prev_kv });
    let data = [
        get,
        Call::List(list),
        Call::Put { prev_kv },
        Call::Create,
        Call::Delete { keys, prev_kv },
        txn,
        resume,
    ];
    let others = [
        Call::Grant,
        Call::Revoke,
        Call::KeepAlive,
        Call::TimeToLive,
        Call::Leases,
        Call::Lock,
        Call::Election,
        Call::Watch,
        Call::Connect,
        Call::MemberList,
        Call::Status,
        Call::Hash,
        Call::HashKv,
    ];
    if dice.one_in(4) { dice.pick(&others) } else { dice.pick(&data) }
}

impl fmt::Display for Plan {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { store, clients, connections, .. } = self;
        let mix = self.mix.iter().map(|(call, weight)| format!("{weight} × {call}"));
        write!(
            out,
            "{}; clients {clients}, connections {connections}",
            Vec::from_iter(mix).join(", ")
        )?;
        if let Some(Watchers { count, width, .. }) = self.watchers {
            write!(out, ", watchers {count} of width {width}")?;
        }
        let content = format!("{:?}", store.content).to_lowercase();
        write!(
            out,
            "; {} keys × {} of {} B, {content}",
            store.keys, store.versions, store.value_bytes
        )?;
        let features = [
            (store.is_shuffled, "shuffled"),
            (self.compacts, "compaction"),
            (self.has_tls, "TLS"),
            (self.tokens == Some(Tokens::Simple), "simple tokens"),
            (self.tokens == Some(Tokens::Signed), "JWT"),
            (self.members > 1, "3 members"),
            (self.target == Target::Follower, "at a follower"),
        ];
        features.iter().filter(|it| it.0).try_for_each(|(_, name)| write!(out, ", {name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_of_a_plan_is_within_etcds_limits() {
        for plan in (0..5_000).map(Plan::draw) {
            let Store { keys_per_revision, value_bytes, .. } = plan.store;
            let fits = |rows: u64| rows <= 128 && rows * (value_bytes + 200) < 1_500_000;
            assert!(fits(keys_per_revision), "{plan}");
            for (call, _) in &plan.mix {
                match *call {
                    Call::Delete { keys, .. } => assert!(fits(keys), "{plan}"),
                    Call::Txn { compares, reads, puts } => {
                        assert!(fits(compares) && fits(puts) && reads + puts <= 128, "{plan}");
                    }
                    _ => {}
                }
            }
        }
    }
}
