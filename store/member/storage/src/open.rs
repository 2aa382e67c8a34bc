//! Opens the state when a member starts.

use std::collections::BTreeSet;
use std::sync::Arc;

use detcd_config::Sizes;
use detcd_runtime::Disk;

use super::database::Database;
use super::error::{Error, damaged};
use super::files::{self, NamedFile, Registry, STATE_FILE, draft_name, is_draft, segment_id};
use super::format1::{self, MemorySegments, Redb};
use super::history::{Appender, History, Layout, Limits, Segment};
use super::last_applied::{Identity, LastApplied};
use super::manifest::{Manifest, record};
use super::root::{Format, Root};
use super::view::View;

/// The result of opening the storage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The last applied entry and the membership; `None` if no entry was ever applied.
    pub mark: Option<LastApplied>,
    /// If the database was installed from a snapshot, the snapshot's last log index. A database that is ahead of the
    /// WAL is valid only if its applied index equals this index. That happens if power fails after the snapshot is
    /// installed but before the WAL is reset.
    pub received: Option<u64>,
    /// Whether no database existed, so that an empty one was created. If the WAL has entries nevertheless, the member
    /// has lost its database.
    pub created: bool,
    /// Names of the temporary files that a crash left behind. Opening the storage has removed them.
    pub removed: Vec<String>,
}

/// Opens the state of `identity`, or creates an empty one. Blocks the thread.
pub(super) fn open(
    mut disk: Arc<dyn Disk>,
    identity: Identity,
    sizes: &Sizes,
) -> Result<(Database, Recovered), Error> {
    let (registry, mut removed) = (Arc::<Registry>::default(), Vec::new());
    let created = !files::list(&*disk)?.iter().any(|name| name == STATE_FILE);
    if created {
        removed = clear(&*disk)?;
        let claim = registry.claim(draft_name(registry.new_id()));
        Root::draft(&*disk, &claim, Format::Segments, identity, &View::default())?;
        claim.publish(&*disk)?;
    }
    let mut root = open_root(&*disk, sizes.page_cache_bytes)?;
    check_owner(root.owner()?, identity)?;
    let mut view = View::default();
    if let Root::Manifest(manifest) = &mut root {
        view = load(&*disk, &registry, manifest)?;
        if !created {
            manifest.confirm()?;
        }
    }
    // The root may have been renamed without a sync. Its predecessor must not return after its segments are gone.
    if !created {
        files::sync_dir(&*disk)?;
    }
    view.history.segments.iter().try_for_each(|segment| segment.trim())?;
    removed.extend(remove_leftovers(&*disk, &view.history)?);
    let mut is_in_memory = false;
    if let Root::Redb(redb) = &root {
        let limits = Limits::new(sizes);
        view = match convert(&*disk, redb, &registry, limits).map_err(Error::in_unused_file) {
            Err(Error::Full { .. }) => {
                tracing::warn!(
                    "the disk has no room for a copy of the data, so the copy stays in memory and \
                     the data format stays 1; free some space, and restart the member"
                );
                remove_leftovers(&*disk, &History::default())?;
                (disk, is_in_memory) = (Arc::new(MemorySegments::new(disk)), true);
                let rows = Appender::new(History::default(), Arc::clone(&registry), limits);
                format1::import(&*disk, redb, rows).map_err(Error::in_unused_file)?
            }
            converted => converted?,
        };
    }
    let recovered =
        Recovered { mark: view.last_applied.clone(), received: view.received, created, removed };
    Ok((Database::new((disk, registry), identity, sizes, root, view, is_in_memory), recovered))
}

fn open_root(disk: &dyn Disk, cache_bytes: usize) -> Result<Root, Error> {
    match Root::open(disk, cache_bytes).map_err(Error::in_unused_file) {
        // redb needs space to repair its file after a crash. In format 1, the segments are only copies.
        Err(Error::Full { .. }) if Manifest::open(disk)?.is_none() => {
            files::sync_dir(disk)?;
            remove_leftovers(disk, &History::default())?;
            Root::open(disk, cache_bytes)
        }
        opened => opened,
    }
}

/// The member that owns the state. Blocks the thread.
pub(super) fn owner(disk: &dyn Disk) -> Result<Identity, Error> {
    let root = open_root(disk, 0)?;
    let owner = root.owner()?;
    if let Root::Redb(redb) = root {
        redb.close()?;
    }
    Ok(owner)
}

fn check_owner(owner: Identity, identity: Identity) -> Result<(), Error> {
    let file = STATE_FILE.to_owned();
    if owner.cluster_id != identity.cluster_id {
        let (found, expected) = (owner.cluster_id, identity.cluster_id);
        return Err(Error::OtherCluster { file, found, expected });
    }
    if owner.member_id != identity.member_id {
        let (found, expected) = (owner.member_id, identity.member_id);
        return Err(Error::OtherMember { file, found, expected });
    }
    Ok(())
}

fn load(disk: &dyn Disk, registry: &Arc<Registry>, manifest: &Manifest) -> Result<View, Error> {
    let replayed = record::replay(&manifest.records()?);
    let (view, layouts) = replayed.ok_or_else(|| damaged(STATE_FILE, "a record is invalid"))?;
    let open = |(id, layout)| Segment::open(disk, registry, id, layout).map(Arc::new);
    let segments = layouts.into_iter().map(open).collect::<Result<_, _>>()?;
    Ok(View { history: Arc::new(History { segments }), ..view })
}

fn convert(
    disk: &dyn Disk,
    redb: &Redb,
    registry: &Arc<Registry>,
    limits: Limits,
) -> Result<View, Error> {
    tracing::info!("copying the database of data format 1 to segments");
    let rows = Appender::new(History::default(), Arc::clone(registry), limits);
    let view = format1::import(disk, redb, rows)?;
    // A copy that barely fits would leave no room for the log, and the member would stop after each start.
    let spare_bytes =
        view.history.sum(Layout::file_bytes).clamp(limits.segment / 64, limits.segment);
    let name = draft_name(registry.new_id());
    NamedFile::create(disk, &name)?.write(0, &vec![1; spare_bytes as usize])?;
    files::remove(disk, &[name])?;
    Ok(view)
}

/// Removes the files of a first state that was never finished, and returns their names.
pub(super) fn clear(disk: &dyn Disk) -> Result<Vec<String>, Error> {
    let names = files::list(disk)?;
    if names.iter().any(|name| name == STATE_FILE) {
        return Err(damaged(STATE_FILE, "a database already exists"));
    }
    // `StateBuilder` creates this draft before its first segment.
    if !names.contains(&draft_name(0)) && names.iter().any(|name| segment_id(name).is_some()) {
        return Err(damaged(STATE_FILE, "the file is missing, but its segments exist"));
    }
    remove_leftovers(disk, &History::default())
}

/// Removes the segments that `history` does not use, and then all drafts.
fn remove_leftovers(disk: &dyn Disk, history: &History) -> Result<Vec<String>, Error> {
    let used: BTreeSet<_> = history.segments.iter().map(|segment| segment.id).collect();
    let (drafts, mut segments): (Vec<_>, Vec<_>) =
        files::list(disk)?.into_iter().partition(|name| is_draft(name));
    segments.retain(|name| segment_id(name).is_some_and(|id| !used.contains(&id)));
    files::remove(disk, &segments)?;
    files::remove(disk, &drafts)?;
    Ok([segments, drafts].concat())
}
