//! A local copy of a range of keys: one read, then a watch from the next revision.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use detcd_api::etcdserverpb::{RangeRequest, WatchCreateRequest, WatchRequest, WatchResponse};
use detcd_api::mvccpb::KeyValue;
use tokio::time::sleep;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};

use super::retry::{PAUSE_MIN, classify, retry};
use super::{Error, Result, requests};
use crate::Client;

#[derive(Debug)]
pub(super) struct Mirror {
    client: Client,
    range: RangeRequest,
    /// The content of the range at `revision`.
    pub(super) keys: BTreeMap<Bytes, KeyValue>,
    pub(super) revision: i64,
    watch: Option<Streaming<WatchResponse>>,
    /// The changes from the last watch response that are not applied to `keys` yet. Version 0 marks a deletion.
    changes: VecDeque<KeyValue>,
}

impl Mirror {
    pub(super) async fn open(client: &Client, range: RangeRequest) -> Result<Self> {
        let response = requests::read(client, &range).await?;
        let revision = response.header.unwrap_or_default().revision;
        let keys = response.kvs.into_iter().map(|it| (it.key.clone(), it)).collect();
        let (client, changes) = (client.clone(), VecDeque::new());
        Ok(Self { client, range, keys, revision, watch: None, changes })
    }

    /// Applies the next revision that changes the range. If that revision was compacted, reads the whole range again at
    /// the current revision. Cancelling the call loses no change.
    pub(super) async fn advance(&mut self) -> Result<()> {
        while self.changes.is_empty() {
            let response = self.receive().await?;
            self.watch.take_if(|_| response.canceled);
            if response.compact_revision > 0 {
                *self = Self::open(&self.client, self.range.clone()).await?;
                return Ok(());
            }
            if response.canceled {
                return Err(Error::Refused(Status::cancelled(response.cancel_reason)));
            }
            self.changes.extend(response.events.into_iter().filter_map(|event| event.kv));
        }
        self.revision = self.changes[0].mod_revision;
        while let Some(change) = self.changes.pop_front_if(|it| it.mod_revision == self.revision) {
            if change.version == 0 {
                self.keys.remove(&change.key);
            } else {
                self.keys.insert(change.key.clone(), change);
            }
        }
        Ok(())
    }

    /// Applies revisions until the result of `view` changes.
    pub(super) async fn changed<T: PartialEq>(&mut self, view: impl Fn(&Self) -> T) -> Result<()> {
        let before = view(self);
        while view(self) == before {
            self.advance().await?;
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<WatchResponse> {
        loop {
            let Some(stream) = &mut self.watch else {
                let start = self.revision + 1;
                self.watch = Some(retry(|| watch(&self.client, &self.range, start)).await?);
                continue;
            };
            match stream.message().await.map_err(classify) {
                Ok(Some(response)) => return Ok(response),
                Ok(None) | Err(Error::UnknownOutcome(_)) => self.watch = None,
                Err(error) => return Err(error),
            }
            sleep(PAUSE_MIN).await;
        }
    }
}

async fn watch(
    client: &Client,
    range: &RangeRequest,
    start_revision: i64,
) -> tonic::Result<Response<Streaming<WatchResponse>>> {
    let (key, range_end) = (range.key.clone(), range.range_end.clone());
    let create = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    let mut request = Request::new(tokio_stream::once(WatchRequest::from(create)));
    // Without this header, a member that is cut off from the others would keep the watch open and silent.
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    client.watch().watch(request).await
}

/// Waits until the key with this create revision no longer exists.
pub(super) async fn until_deleted(client: &Client, key: &[u8], created: i64) -> Result<()> {
    let mut mirror = Mirror::open(client, RangeRequest::key(key.to_vec())).await?;
    while mirror.keys.get(key).is_some_and(|it| it.create_revision == created) {
        mirror.advance().await?;
    }
    Ok(())
}
