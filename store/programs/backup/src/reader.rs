//! Reads a location for a survey, and keeps what a restore needs.

use std::collections::BTreeSet;
use std::fs;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use chrono::Utc;
use detcd_backup_policy::changes::{Archive, FileName, Survey};
use detcd_backup_policy::{Backup, Examined};

use crate::location::{Fetched, Location};
use crate::scratch::Scratch;

pub(crate) struct Reader<'a> {
    location: &'a Location,
    /// Saves a request for each backup that has no changes.
    with_changes: BTreeSet<Backup>,
    /// Receives a copy of each file of changes that is read.
    copies: Option<&'a Scratch>,
    last: Mutex<Option<(Backup, Fetched)>>,
}

impl<'a> Reader<'a> {
    pub(crate) async fn new(
        location: &'a Location,
        copies: Option<&'a Scratch>,
    ) -> Result<Self, String> {
        let with_changes = location.with_changes().await?;
        Ok(Self { location, with_changes, copies, last: Mutex::default() })
    }

    /// `backups` must have one label.
    pub(crate) async fn survey(&self, backups: Vec<Backup>) -> Result<Survey<'_, Self>, String> {
        Survey::new(self, backups, Utc::now().into()).await
    }

    /// Avoids a second download of the snapshot that was examined last.
    pub(crate) async fn fetch(&self, backup: &Backup) -> Result<Fetched, String> {
        match self.replace_last(None).filter(|(last, _)| last == backup) {
            Some((_, fetched)) => Ok(fetched),
            None => self.location.fetch(backup).await,
        }
    }

    fn replace_last(&self, last: Option<(Backup, Fetched)>) -> Option<(Backup, Fetched)> {
        std::mem::replace(&mut self.last.lock().unwrap_or_else(PoisonError::into_inner), last)
    }
}

impl Archive for Reader<'_> {
    async fn has(&self, backup: &Backup) -> Result<bool, String> {
        Ok(self.location.list().await?.contains_key(backup))
    }

    async fn examine(&self, backup: &Backup) -> Result<Examined, String> {
        let fetched = self.fetch(backup).await?;
        let examined = fetched.examine().await?;
        self.replace_last(Some((backup.clone(), fetched)));
        Ok(examined)
    }

    async fn list_changes(&self, backup: &Backup) -> Result<Vec<FileName>, String> {
        if !self.with_changes.contains(backup) {
            return Ok(Vec::new());
        }
        self.location.list_changes(backup).await
    }

    async fn read_changes(&self, backup: &Backup, name: FileName) -> Result<Bytes, String> {
        let content = self.location.read_changes(backup, name).await?;
        if let Some(path) = self.copies.map(|copies| copies.path(&name.to_string()))
            // A foreign file may have the name of another backup's file.
            && name.verify(backup, content.clone()).is_ok()
        {
            let failed = |error| format!("cannot write {}: {error}", path.display());
            fs::write(&path, &content).map_err(failed)?;
        }
        Ok(content)
    }
}
