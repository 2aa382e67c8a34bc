//! The open files of a state, and the steps that change them atomically.
//!
//! Each step first makes new segments durable, then the root, and only then shows the new state to readers. The files
//! of the old state therefore stay claimed for as long as a restart could need them.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_config::Sizes;
use detcd_runtime::Disk;

use super::catch_panic::guarded;
use super::delta::Delta;
use super::error::{Error, SYNC, damaged};
use super::files::{self, Claim, Registry, STATE_FILE, draft_name, segment_name};
use super::history::{Appender, History, Layout, Limits};
use super::last_applied::{Identity, LastApplied};
use super::manifest::{Manifest, record};
use super::root::{Format, Root};
use super::view::View;

/// Fewer outdated bytes than this are not worth a new manifest.
const MANIFEST_SLACK_BYTES: u64 = 8 << 10;

/// Methods that return a `Result` block the thread.
#[derive(Debug)]
pub(super) struct Database {
    pub(super) registry: Arc<Registry>,
    pub(super) limits: Limits,
    owner: Identity,
    cache_bytes: usize,
    /// Whether the segments are [only in memory](crate::format1::MemorySegments), so that no manifest may list them.
    is_in_memory: bool,
    /// The state of the last commit. This lock is never held during a disk call.
    view: Mutex<View>,
    /// After a fatal error or a stop, the reason why nothing may be written or removed.
    writer: Mutex<Result<Writer, Option<Arc<str>>>>,
    removing: Mutex<()>,
    pub(super) disk: Arc<dyn Disk>,
}

#[derive(Debug)]
struct Writer {
    appender: Appender,
    root: Root,
    /// Counts the installed snapshots.
    generation: u64,
    /// Counts the calls of [`Database::status`].
    statuses: u64,
}

/// The format and the sizes after a change.
#[derive(Debug, Clone, Copy)]
pub(super) struct Status {
    pub(super) format: Format,
    pub(super) file_bytes: u64,
    /// The size that counts towards the quota.
    pub(super) stored: u64,
    /// The same measure for the removed rows that are still in the files.
    pub(super) removed: u64,
    number: u64,
}

impl Status {
    /// Keeps the later status. A commit and a rewrite may report theirs in any order.
    pub(super) fn update(&mut self, other: Self) {
        if other.number > self.number {
            *self = other;
        }
    }
}

/// Neighbouring segments that take no more rows.
#[derive(Debug)]
pub(super) struct Run {
    pub(super) history: History,
    generation: u64,
}

impl Database {
    pub(super) fn new(
        (disk, registry): (Arc<dyn Disk>, Arc<Registry>),
        owner: Identity,
        sizes: &Sizes,
        root: Root,
        view: View,
        is_in_memory: bool,
    ) -> Self {
        let limits = Limits::new(sizes);
        let mut appender = Appender::new((*view.history).clone(), Arc::clone(&registry), limits);
        appender.reopen();
        Self {
            registry,
            limits,
            owner,
            cache_bytes: sizes.page_cache_bytes,
            is_in_memory,
            view: Mutex::new(view),
            writer: Mutex::new(Ok(Writer { appender, root, generation: 0, statuses: 0 })),
            removing: Mutex::default(),
            disk,
        }
    }

    pub(super) fn view(&self) -> View {
        lock(&self.view).clone()
    }

    pub(super) fn history(&self) -> Arc<History> {
        Arc::clone(&lock(&self.view).history)
    }

    /// An appender for segments that are not part of the state yet.
    pub(super) fn appender(&self, history: History) -> Appender {
        Appender::new(history, Arc::clone(&self.registry), self.limits)
    }

    pub(super) fn status(&self) -> Result<Status, Error> {
        self.write(|Writer { root, statuses, .. }| {
            *statuses += 1;
            let view = self.view();
            Ok(Status {
                number: *statuses,
                format: root.format(),
                file_bytes: root.file_bytes()? + view.history.sum(Layout::file_bytes),
                stored: view.stored(),
                removed: view.history.sum(|layout| layout.totals.removed),
            })
        })
    }

    /// After [`Error::Full`] or a repair, the commit can be repeated.
    pub(super) fn commit(&self, delta: &Delta, last_applied: &LastApplied) -> Result<(), Error> {
        self.write(|Writer { appender, root, .. }| {
            let (fallback, removals) = (appender.fallback(), delta.removals());
            let removed = appender.history.remove(&removals);
            let prepared = removed.and_then(|()| self.prepare(appender, root, delta, last_applied));
            let record = prepared.map_err(|error| {
                *appender = fallback;
                // A failed sync may also have damaged the end of the previous commit.
                if matches!(error, Error::Io { operation: SYNC, .. }) {
                    error
                } else {
                    error.in_unused_file()
                }
            })?;
            match root {
                Root::Manifest(manifest) => manifest.commit(&record)?,
                Root::Redb(redb) => redb.commit(delta, Some(last_applied))?,
            }
            let mut view = lock(&self.view);
            if !removals.is_empty() || view.history.segments.len() < appender.history.segments.len()
            {
                self.registry.wake.notify_one();
            }
            view.history = Arc::new(appender.history.clone());
            view.last_applied = Some(last_applied.clone());
            delta.meta.iter().for_each(|(key, value)| view.meta.set(key.clone(), value.as_deref()));
            drop(view);
            self.shorten(root)
        })
    }

    /// Writes the new rows and the manifest's record, which a restart still ignores. Returns the record.
    fn prepare(
        &self,
        appender: &mut Appender,
        root: &Root,
        delta: &Delta,
        last_applied: &LastApplied,
    ) -> Result<Vec<u8>, Error> {
        for (revision, row) in delta.puts() {
            appender.row(&*self.disk, revision, row.into())?;
        }
        appender.sync(&*self.disk)?;
        let record =
            record::of_commit((&self.history(), &appender.history), &delta.meta, last_applied);
        if let Root::Manifest(manifest) = root {
            manifest.write(&record)?;
        }
        Ok(record)
    }

    /// Writes a root for `view` under a temporary name.
    pub(super) fn draft(&self, format: Format, view: &View) -> Result<Claim, Error> {
        if self.is_in_memory && format == Format::Segments {
            return Err(Error::Full { file: STATE_FILE.to_owned() });
        }
        let claim = self.registry.claim(draft_name(self.registry.new_id()));
        Root::draft(&*self.disk, &claim, format, self.owner, view)
            .map_err(Error::in_unused_file)?;
        Ok(claim)
    }

    /// Replaces the state with `view`, whose root is `draft`.
    pub(super) fn install(
        &self,
        draft: Claim,
        view: View,
        appender: Appender,
    ) -> Result<(), Error> {
        self.write(|writer| {
            self.publish(draft, &mut writer.root)?;
            writer.appender = appender;
            writer.generation += 1;
            *lock(&self.view) = view;
            self.registry.wake.notify_one();
            Ok(())
        })
    }

    /// Replaces the root with one that has only the current state.
    pub(super) fn rewrite_root(&self, format: Format) -> Result<(), Error> {
        self.write(|writer| self.publish(self.draft(format, &self.view())?, &mut writer.root))
    }

    /// Closes the segments that `choose` selects.
    pub(super) fn begin_run(
        &self,
        choose: impl FnOnce(&History) -> Option<Range<usize>>,
    ) -> Result<Option<Run>, Error> {
        self.write(|Writer { appender, generation, .. }| {
            let Some(range) = choose(&appender.history) else { return Ok(None) };
            if range.end == appender.history.segments.len() {
                appender.close();
            }
            let history = History { segments: appender.history.segments[range].to_vec() };
            Ok(Some(Run { history, generation: *generation }))
        })
    }

    /// Replaces the segments of `run` with the durable `copy` of their rows. Only one run may exist at a time.
    pub(super) fn replace_run(&self, run: &Run, mut copy: History) -> Result<(), Error> {
        self.write(|Writer { appender, root, generation, .. }| {
            if *generation != run.generation {
                return Err(Error::Replaced);
            }
            let (old, mut history) = (&run.history.segments, appender.history.clone());
            let start = history.segments.iter().position(|it| it.id == old[0].id);
            let start = start.expect("only a snapshot or this run removes the segments");
            for (before, now) in old.iter().zip(&history.segments[start..]) {
                copy.remove(&before.removed_in(now)?)?;
            }
            history.segments.splice(start..start + old.len(), copy.segments);
            let stored = |history: &History| history.sum(|layout| layout.totals.stored);
            if stored(&history) != stored(&appender.history) {
                let patched = old.iter().find(|it| it.is_patched());
                return Err(patched.expect("a copy has the same rows").wrong_patch());
            }
            if let Root::Manifest(manifest) = root {
                let record = record::of_segments(&appender.history, &history);
                manifest.write(&record).map_err(Error::in_unused_file)?;
                manifest.commit(&record)?;
            }
            appender.history = history.clone();
            lock(&self.view).history = Arc::new(history);
            self.shorten(root)
        })
    }

    /// Checks that a restart could read the manifest. A storage that repairs itself writes a damaged one anew.
    pub(super) fn verify_root(&self) -> Result<(), Error> {
        let open = |manifest: &Manifest| {
            let stored =
                Manifest::open_uncached(&*self.disk)?.filter(|stored| stored.len == manifest.len);
            stored.ok_or_else(|| damaged(STATE_FILE, "the header differs from its last write"))
        };
        let stored = self.write(|writer| match &writer.root {
            Root::Manifest(manifest) => Ok(Some(open(manifest))),
            Root::Redb(_) => Ok(None),
        })?;
        match stored.map_or(Ok(()), |manifest| manifest?.verify()) {
            Err(error) if error.is_damage() && self.registry.source.get().is_some() => {
                tracing::warn!(%error, "writing the damaged manifest anew");
                self.rewrite_root(Format::Segments).map_err(|_| error)
            }
            verified => verified,
        }
    }

    pub(super) fn remove_unused(&self) -> Result<(), Error> {
        let _removing = lock(&self.removing);
        // After a failed step, the root on the disk may need files that no view claims.
        let names = self.write(|_| Ok(std::mem::take(&mut *self.registry.unused())))?;
        files::remove(&*self.disk, &names)
    }

    /// Ends all writing. In format 1, the segments are removed, because an earlier release would leave them behind.
    pub(super) fn close(&self) -> Result<(), Error> {
        self.remove_unused()?;
        let writer = std::mem::replace(&mut *lock(&self.writer), Err(None));
        let Ok(Writer { root: Root::Redb(redb), appender, .. }) = writer else { return Ok(()) };
        redb.close()?;
        let names = appender.history.segments.iter().map(|it| segment_name(it.id));
        files::remove(&*self.disk, &names.collect::<Vec<_>>())
    }

    /// Rewrites the manifest if most of its records are outdated.
    fn shorten(&self, root: &mut Root) -> Result<(), Error> {
        let view = self.view();
        let len_max = 2 * record::estimate(&view) + MANIFEST_SLACK_BYTES;
        if !matches!(root, Root::Manifest(manifest) if manifest.len > len_max) {
            return Ok(());
        }
        match self.draft(Format::Segments, &view) {
            Err(Error::Full { .. }) => Ok(()),
            draft => self.publish(draft?, root),
        }
    }

    fn publish(&self, draft: Claim, root: &mut Root) -> Result<(), Error> {
        draft.publish(&*self.disk)?;
        *root = Root::open(&*self.disk, self.cache_bytes)?;
        Ok(())
    }

    fn write<T>(&self, step: impl FnOnce(&mut Writer) -> Result<T, Error>) -> Result<T, Error> {
        let mut guard = lock(&self.writer);
        let writer =
            guard.as_mut().map_err(|it| it.clone().map_or(Error::Stopped, Error::Failed))?;
        let result = guarded(|| step(writer));
        if let Some(error) = result.as_ref().err().filter(|error| error.is_fatal()) {
            *guard = Err(Some(error.to_string().into()));
        }
        result
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
