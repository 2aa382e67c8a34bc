//! Fetches the files that lead to a moment.

use std::fs;
use std::pin::pin;

use bytes::Bytes;
use chrono::Utc;
use detcd_backup_policy::changes::{FileName, Moment, Route};
use detcd_ctl::offline::verify::Verdict;
use futures_util::TryStreamExt as _;

use crate::location::{Fetched, Location};
use crate::output::warn;
use crate::scratch::Scratch;
use crate::snapshot::OpenSnapshot;

/// The snapshot is open and the changes are copies, so retention may remove the backup meanwhile.
pub(crate) struct MomentFiles {
    pub(crate) route: Route,
    pub(crate) snapshot: OpenSnapshot,
    pub(crate) scratch: Scratch,
    _fetched: Fetched,
}

impl MomentFiles {
    pub(crate) async fn fetch(location: &Location, moment: Moment) -> Result<Self, String> {
        let catalog = location.catalog(location.series().await?).await?;
        if moment == Moment::Latest {
            catalog.check_dates(Utc::now().into())?;
        }
        let route = catalog.route(moment)?;
        if let (Moment::Revision(revision), Some(later)) = (moment, catalog.break_after(&route)) {
            warn(&format!(
                "this is revision {revision} of {}, and the changes break off before {later}; \
                 if the cluster was restored there, this history may be abandoned, so give a time",
                route.time
            ));
        }
        let backup = route.backup.clone();
        let fetched = location.fetch(&backup).await?;
        if let Verdict::Damaged(damage) = &fetched.verdict {
            return Err(format!("the moment needs {backup}, which is damaged: {damage}"));
        }
        let snapshot = OpenSnapshot::new(&fetched.path)?;
        let parent = std::env::temp_dir();
        let failed = |error| format!("cannot write in {}: {error}", parent.display());
        let scratch = Scratch::new(&parent).map_err(failed)?;
        let mut files = pin!(location.fetch_changes(&backup, route.files.clone()));
        while let Some((name, content)) = files.try_next().await? {
            fs::write(scratch.path(&name.to_string()), content).map_err(failed)?;
        }
        Ok(Self { route, snapshot, scratch, _fetched: fetched })
    }

    pub(crate) fn read(&self, name: FileName) -> Result<Bytes, String> {
        let path = self.scratch.path(&name.to_string());
        fs::read(&path)
            .map(Bytes::from)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))
    }
}
