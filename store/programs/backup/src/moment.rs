//! Fetches the files that lead to a moment.

use std::fs;

use bytes::Bytes;
use detcd_backup_policy::changes::{FileName, Moment, Route};

use crate::location::Location;
use crate::output::warn;
use crate::reader::Reader;
use crate::scratch::Scratch;
use crate::snapshot::OpenSnapshot;

/// The snapshot is open and the changes are copies, so retention may remove the backup meanwhile.
pub(crate) struct MomentFiles {
    pub(crate) route: Route,
    pub(crate) snapshot: OpenSnapshot,
    pub(crate) scratch: Scratch,
}

impl MomentFiles {
    pub(crate) async fn fetch(location: &Location, moment: Moment) -> Result<Self, String> {
        let (backups, parent) = (location.series().await?, std::env::temp_dir());
        let failed = |error| format!("cannot write in {}: {error}", parent.display());
        let scratch = Scratch::new(&parent).map_err(failed)?;
        let reader = Reader::new(location, Some(&scratch)).await?;
        let mut survey = reader.survey(backups).await?;
        let route = survey.route(moment).await?;
        match (moment, survey.catalog().break_after(&route)) {
            (Moment::Revision(revision), Some(later)) => warn(&format!(
                "this is revision {revision} of {}, and the changes break off before {later}; \
                 if the cluster was restored there, this history may be abandoned, so give a time",
                route.time
            )),
            (Moment::Latest, _) => survey.passed_over(&route).iter().for_each(|note| warn(note)),
            _ => {}
        }
        let snapshot = reader.fetch(&route.backup).await?.file;
        drop(reader);
        Ok(Self { route, snapshot, scratch })
    }

    pub(crate) fn read(&self, name: FileName) -> Result<Bytes, String> {
        let path = self.scratch.path(&name.to_string());
        fs::read(&path)
            .map(Bytes::from)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))
    }
}
