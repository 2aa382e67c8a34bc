//! Fetches the rows of damaged blocks from other members, while the step that found the damage waits.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::future::ready;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_machine::{MetaKey, Revision};
use detcd_runtime::Runtime;
use detcd_telemetry::throttle::Throttle;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::catch_panic::blocking;
use super::error::Error;
use super::handle::Storage;
use super::history::{Damage, RowCopy, Segment};
use super::last_applied::LastApplied;
use super::root::Format;
use super::shared::Shared;

const PAUSE: Duration = Duration::from_millis(200);
/// The first answer waits this long for a second one, because a fingerprint does not cover the values.
const COMPARISON_WAIT: Duration = Duration::from_millis(100);
/// Other members may lag, or may not have committed the rows yet.
const ATTEMPTS_MAX: u32 = 15;

/// One member's [copies](Storage::copies); `None` if the member is unreachable.
pub type Answer = BoxFuture<'static, Option<Vec<RowCopy>>>;

/// The other members, as suppliers of rows.
pub trait RowSource: Debug + Send + Sync {
    /// Asks each other member. `last_applied` and `meta` describe this member's durable state.
    fn ask(
        &self,
        range: &Range<Revision>,
        last_applied: &LastApplied,
        meta: &dyn Fn(&MetaKey) -> Option<Bytes>,
    ) -> Vec<Answer>;
}

enum Attempt {
    Patched,
    /// All other members, or a majority of the cluster, have answered without the rows, or with different rows.
    Missing,
    Unanswered,
}

impl<R: Runtime> Storage<R> {
    /// From now on, a damaged block is fatal only if `source` lacks its rows.
    pub fn repair_from(&self, source: Box<dyn RowSource>) {
        assert!(self.shared.registry.source.set(source).is_ok(), "a storage has one source");
    }

    /// The durable rows from which another member can repair a block that covers `range`.
    pub async fn copies(&self, range: Range<Revision>) -> Result<Vec<RowCopy>, Error> {
        self.work(move |shared| Ok(shared.database()?.history().copies(&range))).await
    }

    pub fn durable_meta(&self, key: &MetaKey) -> Result<Option<Bytes>, Error> {
        Ok(self.shared.database()?.view().meta.get(key))
    }

    /// How many reads and background steps wait for the rows of a damaged block.
    pub fn steps_awaiting_rows(&self) -> usize {
        Arc::strong_count(&self.shared.awaiting_rows) - 1
    }

    /// Whether the storage has failed because of damaged data.
    pub fn is_damaged(&self) -> bool {
        self.shared.now().is_damaged
    }

    /// Like [`Self::work`], but repeats the work after each repair.
    pub(super) async fn work_repairing<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Shared<R>) -> Result<T, Error> + Copy + Send + Sync + 'static,
    ) -> Result<T, Error> {
        self.shared.repairing(|| self.work(work)).await
    }
}

impl<R: Runtime> Shared<R> {
    /// Repeats `step` after each repair.
    pub(super) async fn repairing<T, F: Future<Output = Result<T, Error>>>(
        &self,
        step: impl Fn() -> F,
    ) -> Result<T, Error> {
        loop {
            let error = match step().await {
                Err(error) => error,
                done => return done,
            };
            self.repair(error).await?;
        }
    }

    /// Repairs the damage that `error` reports, and any later damage in the same segment. Returns other errors.
    pub(super) fn repair(&self, mut error: Error) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            while let Some(damage) = error.repairable().cloned() {
                let Some(at) = damage.block else {
                    tracing::warn!(%error, "sorting the keys of a segment anew");
                    self.registry.wake.notify_one();
                    return Ok(());
                };
                if !self.fetch(&damage, at).await? {
                    return Ok(());
                }
                tracing::warn!(%error, "repaired a damaged block from other members");
                self.meter.repaired_blocks.inc();
                self.registry.wake.notify_one();
                // A retry often reads the whole segment again, so all its damage is repaired before the retry.
                let segment = Arc::clone(&damage.segment);
                match self.note(blocking::<R, _>(move || segment.verify_after(at)).await) {
                    Ok(()) => return Ok(()),
                    Err(next) => error = next,
                }
            }
            Err(error)
        })
    }

    /// Returns false if another step has fetched the block meanwhile.
    async fn fetch(&self, damage: &Damage, at: usize) -> Result<bool, Error> {
        let (mut attempts, mut warnings) = (0, Throttle::<R>::default());
        let _counted = Arc::clone(&self.awaiting_rows);
        while attempts < ATTEMPTS_MAX {
            let fetching = self.fetching.lock().await;
            if damage.segment.has_patch(at) {
                return Ok(false);
            }
            self.check_running()?;
            let answers = self.ask(&damage.segment.revisions_of(at))?;
            if answers.is_empty() {
                break;
            }
            match attempt::<R>(&damage.segment, at, answers).await {
                Attempt::Patched => return Ok(true),
                Attempt::Missing => attempts += 1,
                Attempt::Unanswered if warnings.is_due() => tracing::warn!(
                    error = %damage.beyond_repair(),
                    "no reachable member has the rows of a damaged block; start the other members"
                ),
                Attempt::Unanswered => {}
            }
            drop(fetching);
            R::sleep(PAUSE).await;
        }
        self.note(Err(damage.beyond_repair()))
    }

    fn ask(&self, range: &Range<Revision>) -> Result<Vec<Answer>, Error> {
        // Another member may run a release without this call. The next start copies the rows from the file of format 1.
        if self.state().status.format == Format::Redb {
            return Ok(Vec::new());
        }
        let view = self.database()?.view();
        let known = self.registry.source.get().zip(view.last_applied.as_ref());
        Ok(known.map_or_else(Vec::new, |(source, last)| {
            source.ask(range, last, &|key| view.meta.get(key))
        }))
    }
}

async fn attempt<R: Runtime>(segment: &Segment, at: usize, answers: Vec<Answer>) -> Attempt {
    let (others, range) = (answers.len(), segment.revisions_of(at));
    let mut answers = FuturesUnordered::from_iter(answers).filter_map(ready).fuse();
    // Each member may have lost a part of the rows itself.
    let (mut lists, mut all) = (Vec::new(), BTreeMap::<_, RowCopy>::new());
    while let Some(first) = answers.next().await {
        let second = R::timeout(COMPARISON_WAIT, answers.next()).await.ok().flatten();
        for mut copies in [first].into_iter().chain(second) {
            copies.retain(|it| range.contains(&it.revision));
            if copies.iter().any(|it| all.entry(it.revision).or_insert(it.clone()).row != it.row) {
                return Attempt::Missing;
            }
            lists.push(copies.into_iter().map(|it| (it.revision, it)).collect());
        }
        if lists.iter().chain([&all]).any(|list| segment.try_patch(at, list)) {
            return Attempt::Patched;
        }
    }
    let is_final = lists.len() == others || 2 * lists.len() > others + 1;
    if is_final { Attempt::Missing } else { Attempt::Unanswered }
}
