//! Reads the rows of a large range as its client receives them.
//!
//! A gRPC message begins with its length, so the rows were already read once to measure them.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use detcd_budget::{Account, Charge};
use detcd_machine::Revision;
use detcd_runtime::Runtime;
use detcd_storage::Frozen;
use tokio::sync::mpsc;

use super::key_values::{KeyValues, Protobuf};

/// The read ends if the client needs longer for one part, because the rows keep compacted files on the disk.
const PART_TIME_MAX: Duration = Duration::from_secs(120);

type Part = (KeyValues, Charge);

#[derive(Debug)]
pub struct Deferred {
    lens: Arc<Vec<usize>>,
    parts: mpsc::Receiver<Part>,
}

pub(super) struct Source<R: Runtime> {
    pub(super) rows: Arc<Frozen<R>>,
    pub(super) revisions: Vec<Revision>,
    pub(super) account: Account,
    pub(super) part_bytes: usize,
}

impl Deferred {
    pub(super) fn start<R: Runtime>(source: Source<R>, lens: Vec<usize>) -> Self {
        let (lens, (sender, parts)) = (Arc::new(lens), mpsc::channel(1));
        let deferred = Self { lens: Arc::clone(&lens), parts };
        drop(R::spawn(async move {
            R::select2(sender.closed(), source.send(&lens, &sender)).await;
        }));
        deferred
    }

    /// The encoded length of each key-value.
    pub fn lens(&self) -> &[usize] {
        &self.lens
    }

    /// The next key-values. An early `None` means that the member stops, or that the client was too slow.
    pub fn poll_part(&mut self, context: &mut Context<'_>) -> Poll<Option<Part>> {
        self.parts.poll_recv(context)
    }
}

impl<R: Runtime> Source<R> {
    async fn send(&self, lens: &[usize], sender: &mpsc::Sender<Part>) -> Option<()> {
        let mut end = 0;
        while end < lens.len() {
            let (start, mut bytes) = (end, 0);
            while end < lens.len() && bytes < self.part_bytes.max(1) {
                (end, bytes) = (end + 1, bytes + lens[end]);
            }
            let slot = R::timeout(PART_TIME_MAX, sender.reserve()).await.ok()?.ok()?;
            let charge = self.account.reserve_part(bytes).await;
            let _turn = self.account.read_turn(bytes).await;
            let rows = self.rows.read::<Protobuf>(&self.revisions[start..end]);
            slot.send((KeyValues::Packed(rows.await.ok()??), charge));
        }
        Some(())
    }
}
