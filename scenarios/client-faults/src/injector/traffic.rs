//! Writes into watched ranges, as other clients would.

use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest};
use tokio::time::sleep;

use super::Injector;
use super::faults::{SCRATCH_KEY, ask};
use crate::Upstream;
use crate::key_range::KeyRange;

const PAUSE: Duration = Duration::from_millis(50);

impl Injector {
    /// Writes into one watched range after another, until the faults end at the time `limit` at the latest. Existing
    /// keys keep their values. An empty range gets a key without a value for a moment.
    pub async fn write_into_watches(self, admin: Upstream, limit: Duration) {
        for turn in 0.. {
            tokio::select! {
                biased;
                () = self.deadline(Some(limit)) => return,
                () = sleep(PAUSE) => {}
            }
            // A write may fail because of a fault, or because the program has deleted the key.
            match self.monitor(|it| it.watched(turn)).filter(|_| self.has_begun()) {
                Some((_, Some(key))) => rewrite(key, &admin).await,
                Some((range, None)) => visit(&range, &admin).await,
                None => {}
            }
        }
    }
}

async fn rewrite(key: Bytes, admin: &Upstream) {
    let put = PutRequest { key, ignore_value: true, ignore_lease: true, ..PutRequest::default() };
    _ = ask(admin.client().kv().put(put)).await;
}

/// Creates a key in an empty range, and deletes it.
async fn visit(range: &KeyRange, admin: &Upstream) {
    let key = Bytes::from([&range.key, SCRATCH_KEY.as_bytes()].concat());
    if !range.contains(&key) {
        return;
    }
    _ = ask(admin.client().kv().put(PutRequest::new(key.clone(), ""))).await;
    while ask(admin.client().kv().delete_range(DeleteRangeRequest::key(key.clone()))).await.is_err()
    {
        sleep(PAUSE).await;
    }
}
