//! The background task that removes unused files, frees the space of removed rows, and scrubs.

use std::sync::Arc;
use std::time::Duration;

use detcd_machine::Revision;
use detcd_runtime::Runtime;
use openraft_rt::Instant;

use super::error::Error;
use super::handle::Storage;
use super::rewrite::{Effort, choose};
use super::scrub::Scrub;

const INTERVAL_MIN: Duration = Duration::from_millis(10);
const INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);

// These times are multiples of the flush interval, which is one second by default.
const FIRST_SCRUB: u32 = 60;
const BETWEEN_SCRUBS: u32 = 6 * 60 * 60;
const AFTER_FULL_DISK: u32 = 30;
/// With the default sizes, a scrub reads 4 MiB per second.
const SCRUB_STEPS_PER_INTERVAL: u32 = 4;

impl<R: Runtime> Storage<R> {
    /// Runs until the storage stops or fails.
    pub(super) async fn keep_up(&self) -> Result<(), Error> {
        let interval = self.options().flush_interval.clamp(INTERVAL_MIN, INTERVAL_MAX);
        let (mut scrub, mut scrub_at) = (None, R::Instant::now() + interval * FIRST_SCRUB);
        let mut free_at = None;
        loop {
            self.shared.check_running()?;
            if !self.shared.registry.unused().is_empty() {
                self.remove_unused().await?;
            }
            if free_at.take_if(|at| *at <= R::Instant::now()).is_some() {
                let turn = Arc::clone(&self.shared.copying).lock_owned().await;
                match self.free_space(Effort::Background, &Arc::new(turn)).await {
                    Err(error @ Error::Full { .. }) => {
                        tracing::warn!(%error, "cannot free the space of compacted revisions");
                        free_at = Some(R::Instant::now() + interval * AFTER_FULL_DISK);
                    }
                    result => result?,
                }
            }
            // The delay lets a running compaction remove more rows from the same segments.
            if free_at.is_none() && self.has_garbage()? {
                free_at = Some(R::Instant::now() + interval);
            }
            if scrub_at <= R::Instant::now() {
                scrub = self.scrub_step(scrub).await?;
                let pause = match scrub {
                    Some(_) => interval / SCRUB_STEPS_PER_INTERVAL,
                    None => interval * BETWEEN_SCRUBS,
                };
                scrub_at = R::Instant::now() + pause;
            }
            tokio::select! {
                biased;
                () = self.shared.registry.wake.notified() => {}
                () = R::sleep_until(free_at.map_or(scrub_at, |at| at.min(scrub_at))) => {}
            }
        }
    }

    /// Writes the root anew from memory, and scrubs all segments without pauses. For files that are known to be damaged.
    pub async fn mend(&self) -> Result<(), Error> {
        self.change(|database| database.rewrite_root(database.status()?.format)).await?;
        self.scrub().await?;
        self.defragment().await
    }

    /// Verifies all segments and the root without pauses. Fails for damage that it cannot repair.
    pub async fn scrub(&self) -> Result<(), Error> {
        let mut scrub = self.scrub_step(None).await?;
        while scrub.is_some() {
            scrub = self.scrub_step(scrub).await?;
        }
        Ok(())
    }

    async fn scrub_step(&self, scrub: Option<Scrub>) -> Result<Option<Scrub>, Error> {
        let (random, chunk_bytes) = (R::random_u64(), self.options().sizes.chunk_bytes);
        let stepping = self.work_repairing(move |shared| {
            let database = shared.database()?;
            let scrub = scrub.unwrap_or_else(|| Scrub::begin(&database, random));
            scrub.step(&database, &shared.meter, chunk_bytes)
        });
        stepping.await
    }

    fn has_garbage(&self) -> Result<bool, Error> {
        let database = self.shared.database()?;
        let (history, from) = (database.history(), Revision::default());
        Ok(choose(&history, from, database.limits, Effort::Background).is_some())
    }

    pub(super) async fn remove_unused(&self) -> Result<(), Error> {
        self.work(|shared| shared.database()?.remove_unused()).await
    }
}
