//! Opens a copy of a member's files, to convert or inspect its database.

use std::sync::Arc;

use detcd_node::storage::{Format, Options, Recovered};
use futures_util::future::BoxFuture;
use openraft_rt::Watch;
use sim::disk::SimDisk;

use super::lives::{local, working};
use super::transfers::{Storage, Watched, spare_disk};
use crate::run::operator::mistakes::{Checked, Files, files_of, write_all};

async fn open(files: &Files) -> Checked<(SimDisk, Storage, Recovered)> {
    let disk = spare_disk();
    let mount = Arc::new(disk.mount());
    working("writing a file", write_all(&*mount, files))?;
    let owner = working("identifying", Storage::identify(mount.clone()).await)?;
    let opened = Storage::open(mount, owner, Options::default(), Watched::channel(None).1).await;
    working("opening", opened).map(|(storage, recovered)| (disk, storage, recovered))
}

/// The files as an earlier release would have left them.
pub(crate) fn in_format_1(files: &Files) -> BoxFuture<'_, Checked<Files>> {
    local(async {
        let (disk, storage, _) = open(files).await?;
        working("a conversion", storage.set_format(Format::Redb).await)?;
        storage.stop().await;
        Ok(files_of(&disk))
    })
}

/// The database's files that its state does not use.
pub(crate) fn leftovers(files: &Files) -> BoxFuture<'_, Checked<Vec<String>>> {
    local(async {
        let (_, storage, recovered) = open(files).await?;
        storage.stop().await;
        Ok(recovered.removed)
    })
}
