//! A watch stream that checks that each of its watchers gets consecutive revisions.

use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest};
use prost::Message;

use super::connection::{Call, Connection, method};
use crate::failure::{Result, ensure};

/// The maximum number of create requests per stream that the server has not confirmed yet.
const UNCONFIRMED_MAX: usize = 100;

/// The fields of `WatchResponse` that are checked. Skipping keys and values saves CPU time in the load generator.
#[derive(Message)]
struct Response {
    #[prost(int64, tag = "2")]
    watch_id: i64,
    #[prost(bool, tag = "3")]
    created: bool,
    #[prost(bool, tag = "4")]
    canceled: bool,
    #[prost(message, repeated, tag = "11")]
    events: Vec<Event>,
}

#[derive(Message)]
struct Event {
    #[prost(message, required, tag = "2")]
    kv: KeyValue,
}

#[derive(Message)]
struct KeyValue {
    #[prost(int64, tag = "3")]
    mod_revision: i64,
}

pub(super) struct WatchStream {
    call: Call,
    /// The revision of each watcher's next event. The index is the watch id, which servers assign from 0 upwards.
    expected: Vec<i64>,
    created: usize,
}

impl WatchStream {
    /// Creates one watcher per request. The first event of each watcher must have `first_revision`.
    pub(super) async fn open(
        connection: &Connection,
        requests: impl IntoIterator<Item = WatchCreateRequest>,
        first_revision: i64,
    ) -> Result<Self> {
        let call = connection.stream(method!("Watch/Watch")).await?;
        let mut stream = Self { call, expected: Vec::new(), created: 0 };
        for request in requests {
            let request_union = Some(RequestUnion::CreateRequest(request));
            stream.call.send(&WatchRequest { request_union })?;
            stream.expected.push(first_revision);
            while stream.expected.len() >= stream.created + UNCONFIRMED_MAX {
                stream.receive().await?;
            }
        }
        while stream.created < stream.expected.len() {
            stream.receive().await?;
        }
        Ok(stream)
    }

    /// Waits until every watcher has received all events up to and including `revision`.
    pub(super) async fn receive_through(&mut self, revision: i64) -> Result<()> {
        for watcher in 0..self.expected.len() {
            while self.expected[watcher] <= revision {
                self.receive().await?;
            }
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<()> {
        let response: Response = self.call.receive().await?;
        ensure!(!response.canceled, "the server canceled a watcher");
        self.created += usize::from(response.created);
        let expected = self.expected.get_mut(response.watch_id as usize);
        let expected = expected.ok_or("a response has an unknown watch id")?;
        for event in response.events {
            let found = event.kv.mod_revision;
            ensure!(found == *expected, "a watcher got revision {found} in place of {expected}");
            *expected += 1;
        }
        Ok(())
    }
}
