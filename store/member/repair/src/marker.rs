//! The file that carries a repair across restarts. Its name is its whole content, so each change is atomic.

use std::io;
use std::sync::Arc;

use detcd_replica::Replica;
use detcd_runtime::{Disk, Runtime};

use crate::set_aside;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The member has stopped at damage. If no leader helps, the member tries its own files again.
    Suspected,
    /// The member's files must not be used again. Some may be set aside already.
    Condemned,
    /// The old files are set aside. The log and the database are an unfinished copy.
    Copying,
}

impl Stage {
    fn word(self) -> &'static str {
        match self {
            Self::Suspected => "suspected",
            Self::Condemned => "condemned",
            Self::Copying => "copying",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    pub stage: Stage,
    /// The cluster id and the member id.
    pub ids: (u64, u64),
}

impl Marker {
    pub fn parse(name: &str) -> Option<Self> {
        let (word, ids) = name.strip_prefix("repair-")?.split_once('-')?;
        let stages = [Stage::Suspected, Stage::Condemned, Stage::Copying];
        let stage = stages.into_iter().find(|stage| stage.word() == word)?;
        let (cluster, member) = ids.split_once('-')?;
        let number = |digits| u64::from_str_radix(digits, 16).ok();
        Some(Self { stage, ids: (number(cluster)?, number(member)?) })
            .filter(|it| it.name() == name)
    }

    pub fn name(self) -> String {
        format!("repair-{}-{:x}-{:x}", self.stage.word(), self.ids.0, self.ids.1)
    }

    pub async fn read<R: Runtime>(disk: &Arc<dyn Disk>) -> io::Result<Option<Self>> {
        let disk = Arc::clone(disk);
        R::blocking(move || Self::find(&*disk)).await
    }

    pub async fn remove<R: Runtime>(self, disk: &Arc<dyn Disk>) -> io::Result<()> {
        let disk = Arc::clone(disk);
        R::blocking(move || disk.remove(&self.name()).and_then(|()| disk.sync_dir())).await
    }

    pub(crate) fn find(disk: &dyn Disk) -> io::Result<Option<Self>> {
        Ok(disk.list()?.iter().find_map(|name| Self::parse(name)))
    }

    /// Durably replaces any earlier marker.
    pub(crate) fn write(self, disk: &dyn Disk) -> io::Result<()> {
        match Self::find(disk)? {
            Some(earlier) if earlier == self => {}
            Some(earlier) => disk.rename(&earlier.name(), &self.name())?,
            None => disk.open(&self.name(), true)?.sync()?,
        }
        disk.sync_dir()
    }
}

/// Like [`request`], for data that no other member has. Returns false if the member must wait for its operator.
pub(crate) async fn request_for_diverged<R: Runtime>(
    replica: &Replica<R>,
    disk: &Arc<dyn Disk>,
) -> bool {
    if !crate::is_enabled(&replica.config()) {
        return false;
    }
    let ids = (replica.peers().cluster_id(), replica.member_id());
    let disk = Arc::clone(disk);
    let marked = R::blocking(move || {
        let may_repair = set_aside::has_room_for_diverged(&*disk)?;
        may_repair.then(|| Marker { stage: Stage::Condemned, ids }.write(&*disk)).transpose()
    });
    let marked =
        marked.await.inspect_err(|error| tracing::warn!(%error, "cannot request a repair"));
    matches!(marked, Ok(Some(())))
}

/// Makes the next start wait for a repair, unless the member is alone.
pub async fn request<R: Runtime>(replica: &Replica<R>, disk: &Arc<dyn Disk>, stage: Stage) {
    if replica.cluster().members().len() == 1 {
        return;
    }
    let marker = Marker { stage, ids: (replica.peers().cluster_id(), replica.member_id()) };
    let disk = Arc::clone(disk);
    if let Err(error) = R::blocking(move || marker.write(&*disk)).await {
        tracing::warn!(%error, "cannot create the file {}", marker.name());
    }
}
