//! Waits for changes of keys by watching them.

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::{RangeRequest, RangeResponse, WatchCreateRequest, WatchResponse};
use detcd_api::mvccpb::event::EventType;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use detcd_watch::ResponseStream;
use futures_util::{StreamExt, stream};
use openraft_rt::Select2;
use tonic::Status;

use super::{Client, prefix_end};

pub(super) struct Changes {
    responses: ResponseStream,
}

impl Changes {
    pub(super) async fn next(&mut self) -> Result<WatchResponse, Status> {
        while let Some(response) = self.responses.next().await {
            let response = response?;
            if response.compact_revision != 0 {
                return Err(Error::Compacted.into());
            }
            if response.canceled {
                return Err(Status::unknown(response.cancel_reason));
            }
            if !response.events.is_empty() {
                return Ok(response);
            }
        }
        Err(Status::unknown("lost watcher waiting for delete"))
    }
}

impl<R: Runtime> Client<R> {
    pub(super) fn changes(
        &self,
        key: Bytes,
        range_end: Bytes,
        start_revision: i64,
    ) -> Result<Changes, Status> {
        let create = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        // The request stream is kept open, because closing it could cancel the watch.
        let requests = stream::iter([Ok(create.into())]).chain(stream::pending());
        let responses = self.watch.open_for(self.account.clone(), self.caller.clone(), requests)?;
        Ok(Changes { responses })
    }

    /// Waits until `key` is the oldest with `prefix`, and reads it. The result is empty if the key is gone by then.
    /// Fails if the caller disconnects.
    pub(super) async fn wait_for_turn(
        &self,
        prefix: &Bytes,
        key: &Bytes,
        mut created: i64,
        gone: &Stop,
    ) -> Result<RangeResponse, Status> {
        let waiting = async {
            loop {
                self.wait_for_predecessors(prefix, created - 1).await?;
                let own = self.range(RangeRequest::key(key.clone())).await?;
                match own.kvs.first() {
                    // Other calls have deleted the key and created it again, so it has more predecessors.
                    Some(kv) if kv.create_revision != created => created = kv.create_revision,
                    _ => return Ok(own),
                }
            }
        };
        match R::select2(gone.stopped(), waiting).await {
            Select2::First(()) => Err(Status::cancelled("the caller disconnected")),
            Select2::Second(waited) => waited,
        }
    }

    /// Waits until all keys with `prefix` that were created at or before `newest` are deleted. Watches only the newest
    /// of these keys, so each deletion wakes only one waiter.
    async fn wait_for_predecessors(&self, prefix: &Bytes, newest: i64) -> Result<(), Status> {
        loop {
            let newest_predecessor = RangeRequest {
                sort_order: SortOrder::Descend.into(),
                max_create_revision: newest,
                ..first_created(prefix)
            };
            let found = self.range(newest_predecessor).await?;
            let Some(last) = found.kvs.into_iter().next() else { return Ok(()) };
            let revision = found.header.map_or(0, |header| header.revision);
            self.wait_for_deletion(last.key, revision).await?;
        }
    }

    async fn wait_for_deletion(&self, key: Bytes, revision: i64) -> Result<(), Status> {
        let mut changes = self.changes(key, Bytes::new(), revision)?;
        loop {
            let response = changes.next().await?;
            if response.events.iter().any(|event| event.r#type() == EventType::Delete) {
                return Ok(());
            }
        }
    }
}

/// The request for the oldest key with `prefix`.
pub(super) fn first_created(prefix: &Bytes) -> RangeRequest {
    RangeRequest {
        limit: 1,
        sort_order: SortOrder::Ascend.into(),
        sort_target: SortTarget::Create.into(),
        ..RangeRequest::between(prefix.clone(), prefix_end(prefix))
    }
}
