//! Receives the changes of all keys from one member, without a missing revision.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::{RangeRequest, WatchResponse};
use detcd_api::mvccpb::KeyValue;
use detcd_runtime::Runtime;
use tonic::{Status, Streaming};

use super::connection::{Connection, paced, text, within};
use super::file::LastChange;

/// The memory of waiting events, beyond which they must be stored. One response may exceed it.
const WAITING_BYTES_MAX: usize = 8 << 20;

pub(super) enum Setback {
    /// Another attempt may succeed.
    Passing(String),
    /// The chain cannot be continued.
    Final(String),
}

impl Setback {
    fn compacted() -> Self {
        Self::Final("the cluster has compacted its history".to_owned())
    }

    pub(super) fn other_history() -> Self {
        Self::Final("the cluster has another history, so it was restored or replaced".to_owned())
    }
}

impl From<String> for Setback {
    fn from(problem: String) -> Self {
        Self::Passing(problem)
    }
}

impl From<Status> for Setback {
    fn from(status: Status) -> Self {
        match Error::from_status(&status) {
            Some(Error::Compacted) => Self::compacted(),
            Some(Error::FutureRev) => Self::other_history(),
            _ => Self::Passing(text(status)),
        }
    }
}

pub(super) struct Feed {
    pub(super) member: Box<dyn Connection>,
    /// The revision of the last received event.
    pub(super) revision: i64,
    responses: Streaming<WatchResponse>,
    waiting: Vec<KeyValue>,
    waiting_bytes: usize,
}

impl Feed {
    /// Starts after `revision`, if the member agrees that `last_change` was the last change until then.
    pub(super) async fn open<R: Runtime>(
        member: Box<dyn Connection>,
        revision: i64,
        last_change: &LastChange,
        patience: Duration,
    ) -> Result<Self, Setback> {
        if !last_change.key.is_empty()
            && !confirms::<R>(&*member, revision, last_change, patience).await?
        {
            return Err(Setback::other_history());
        }
        let responses = within::<R, _>(patience, member.watch_all(revision + 1)).await?;
        Ok(Self { member, revision, responses, waiting: Vec::new(), waiting_bytes: 0 })
    }

    /// Receives one response. Dropping the future loses nothing.
    pub(super) async fn receive(&mut self) -> Result<(), Setback> {
        let response = self.responses.message().await?.ok_or("the watch has ended".to_owned())?;
        if response.compact_revision > 0 {
            return Err(Setback::compacted());
        }
        if response.canceled {
            return Err(format!("the watch was cancelled: {}", response.cancel_reason).into());
        }
        let first = self.revision + 1;
        for event in response.events {
            let event = event.kv.unwrap_or_default();
            if !(self.revision.max(first)..=self.revision + 1).contains(&event.mod_revision) {
                let (from, to) = (self.revision, event.mod_revision);
                return Err(Setback::Final(format!("the watch went from revision {from} to {to}")));
            }
            self.revision = event.mod_revision;
            self.waiting_bytes += memory(&event);
            self.waiting.push(event);
        }
        Ok(())
    }

    pub(super) fn is_full(&self) -> bool {
        self.waiting_bytes >= WAITING_BYTES_MAX
    }

    /// The revision before the first waiting event that matches `stops`. Without a match, the last received revision.
    pub(super) fn revision_before(&self, stops: impl Fn(&KeyValue) -> bool) -> i64 {
        self.waiting.iter().find(|it| stops(it)).map_or(self.revision, |it| it.mod_revision - 1)
    }

    /// Removes the events up to `revision`.
    pub(super) fn take(&mut self, revision: i64) -> Vec<KeyValue> {
        let count = self.waiting.partition_point(|event| event.mod_revision <= revision);
        let later = self.waiting.split_off(count);
        self.waiting_bytes = later.iter().map(memory).sum();
        std::mem::replace(&mut self.waiting, later)
    }
}

/// Whether the member's history has the change `last_change` at `revision`. It must have a key.
pub(super) async fn confirms<R: Runtime>(
    member: &dyn Connection,
    revision: i64,
    last_change: &LastChange,
    patience: Duration,
) -> Result<bool, Status> {
    let read = |revision| {
        let request = RangeRequest { revision, ..RangeRequest::key(last_change.key.clone()) };
        paced::<R, _>(patience, move || member.range(request.clone()))
    };
    let found = read(revision).await?.kvs.first().and_then(|it| LastChange::of(it).checksum);
    let mut agrees = found == last_change.checksum;
    if agrees && found.is_none() {
        // An unrelated cluster lacks the deleted key too, but did not have it before.
        match read(revision - 1).await {
            Err(status) if Error::from_status(&status) == Some(Error::Compacted) => {}
            before => {
                agrees = !before?.kvs.is_empty()
                    || has_event::<R>(member, revision, &last_change.key, patience).await?;
            }
        }
    }
    Ok(agrees)
}

/// No read shows a key that one transaction has created and deleted.
async fn has_event<R: Runtime>(
    member: &dyn Connection,
    revision: i64,
    key: &[u8],
    patience: Duration,
) -> Result<bool, Status> {
    let mut responses = within::<R, _>(patience, member.watch_all(revision)).await?;
    loop {
        let response = within::<R, _>(patience, responses.message()).await?;
        let response = response.filter(|it| !it.canceled);
        let events = response.ok_or_else(|| Status::unavailable("the watch has ended"))?.events;
        if !events.is_empty() {
            let mut changes = events.into_iter().filter_map(|event| event.kv);
            return Ok(changes.any(|kv| kv.mod_revision == revision && kv.key == key));
        }
    }
}

fn memory(event: &KeyValue) -> usize {
    size_of::<KeyValue>() + event.key.len() + event.value.len()
}
