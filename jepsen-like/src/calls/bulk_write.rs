//! Writes hundreds of keys, and removes them in one revision. The store handles large changes in batches, and random
//! requests would never fill one.

use std::time::Duration;

use detcd_api::etcdserverpb::*;

use super::Log;
use super::caller::{Caller, ROOT, Route};
use super::sweep::draft;
use crate::dice::Dice;
use crate::workload::World;

/// etcd's default for `--max-txn-ops`.
const PUTS_PER_TXN: u64 = 128;
/// No generated request grants this lease.
const LEASE: i64 = 1_000;
const TTL: i64 = 3_600;
const CREATION_TIME: Duration = Duration::from_millis(10);
/// The number of transactions, and the least size of a value. The large values add up to 2 MB. A watch then needs
/// fragments, and a range does not fit into a small memory budget.
const SIZES: [(u64, usize); 4] = [(3, 0), (9, 0), (3, 5_600), (5, 3_400)];
/// Keys before and after the focus of other calls.
const PREFIXES: [&str; 3] = ["\0", "a/", "k"];

impl<W: World, L: Log> Caller<W, L> {
    /// Stops at the first call without an answer.
    pub(super) async fn write_in_bulk(
        &self,
        route: &Route<W::Channel>,
        dice: &mut Dice,
    ) -> Option<()> {
        let (prefix, (transactions, width)) = (*dice.pick(&PREFIXES), *dice.pick(&SIZES));
        let key = |number: u64| format!("{prefix}~{number:04}");
        let (first, end) = (key(0), key(transactions * PUTS_PER_TXN));
        let mut writes =
            vec![draft("LeaseGrant", &LeaseGrantRequest { id: LEASE, ttl: TTL }, ROOT)];
        for offset in 0..transactions {
            // The order of the revisions differs from that of the keys.
            let numbers = (0..PUTS_PER_TXN).map(|place| place * transactions + offset);
            let value = |number: u64| format!("{number:width$}");
            let put = |it| PutRequest { lease: LEASE, ..PutRequest::new(key(it), value(it)) };
            let success = numbers.map(|number| put(number).into()).collect();
            writes.push(draft("Txn", &TxnRequest { success, ..Default::default() }, ROOT));
        }
        self.send_all(route, writes, dice).await?;
        self.sweep(route, dice).await?;
        let (key, range_end) = (first.into(), end.into());
        let deletion = DeleteRangeRequest { key, range_end, prev_kv: dice.percent(50) };
        let deletion = dice.percent(60).then(|| draft("DeleteRange", &deletion, ROOT));
        let revocation = draft("LeaseRevoke", &LeaseRevokeRequest { id: LEASE }, ROOT);
        let (all, prev_kv) = (RangeRequest::all(), dice.percent(70));
        let create = WatchCreateRequest {
            key: all.key,
            range_end: all.range_end,
            prev_kv,
            fragment: dice.percent(70),
            ..Default::default()
        };
        let mut watch = self.open_watch(route.clone(), super::sweep::watch(create), dice).await?;
        self.read(&mut watch, CREATION_TIME).await;
        self.send_all(route, deletion.into_iter().chain([revocation]).collect(), dice).await;
        self.finish_watch(watch).await;
        Some(())
    }
}
