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
use openraft_rt::Select2;
use tokio::sync::mpsc;

use super::key_values::{KeyValues, Protobuf, WithoutValue};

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
    pub(super) part_rows: usize,
    pub(super) keys_only: bool,
    /// The encoded length of each key-value.
    pub(super) lens: Arc<Vec<usize>>,
}

impl Deferred {
    /// Serves the sources one after the other, so that a later one takes no memory that an earlier one waits for.
    pub(super) fn start<R: Runtime>(sources: Vec<Source<R>>) -> Vec<Self> {
        let connect = |source: Source<R>| {
            let (sender, parts) = mpsc::channel(1);
            (Self { lens: Arc::clone(&source.lens), parts }, (source, sender))
        };
        let (all, sources): (Vec<_>, Vec<_>) = sources.into_iter().map(connect).unzip();
        if !sources.is_empty() {
            drop(R::spawn(async move {
                for (source, sender) in sources {
                    let sent = R::select2(sender.closed(), source.send(&sender)).await;
                    drop(source);
                    if let Select2::Second(None) = sent {
                        return None;
                    }
                    R::timeout(PART_TIME_MAX, sender.closed()).await.ok()?;
                }
                Some(())
            }));
        }
        all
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
    async fn send(&self, sender: &mpsc::Sender<Part>) -> Option<()> {
        let (lens, mut end) = (&self.lens, 0);
        while end < lens.len() {
            let (start, mut bytes) = (end, 0);
            while end < lens.len() && bytes < self.part_bytes.max(1) && end - start < self.part_rows
            {
                (end, bytes) = (end + 1, bytes + lens[end]);
            }
            let slot = R::timeout(PART_TIME_MAX, sender.reserve()).await.ok()?.ok()?;
            let mut charge = self.account.reserve_part(bytes).await;
            let _turn = self.account.read_turn(bytes).await;
            let rows = match &self.revisions[start..end] {
                revisions if self.keys_only => self.rows.read::<WithoutValue>(revisions).await,
                revisions => self.rows.read::<Protobuf>(revisions).await,
            };
            charge.settle();
            slot.send((KeyValues::Packed(rows.ok()??), charge));
        }
        Some(())
    }
}
