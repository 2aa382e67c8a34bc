//! A watch stream that checks that each of its watchers gets consecutive revisions.

use detcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest};

use crate::connection::{Call, Connection, method};
use crate::failure::{Result, ensure};
use crate::fields::{self, tag};

/// The maximum number of create requests per stream that the server has not confirmed yet.
const UNCONFIRMED_MAX: usize = 100;

pub(crate) struct WatchStream {
    call: Call,
    /// The revision of each watcher's next event. The index is the watch id, which servers assign from 0 upwards.
    expected: Vec<i64>,
    created: usize,
}

impl WatchStream {
    /// Creates one watcher per request. The first event of each watcher must have `first_revision`.
    pub(crate) async fn open(
        connection: &Connection,
        requests: impl IntoIterator<Item = WatchCreateRequest>,
        first_revision: i64,
    ) -> Result<Self> {
        let call = connection.stream(method!("Watch/Watch")).await?;
        let mut stream = Self { call, expected: Vec::new(), created: 0 };
        for request in requests {
            stream.call.send(&WatchRequest::from(request))?;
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
    pub(crate) async fn receive_through(&mut self, revision: i64) -> Result<()> {
        for watcher in 0..self.expected.len() {
            while self.expected[watcher] <= revision {
                self.receive().await?;
            }
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<()> {
        let response = self.call.receive_encoded().await?;
        let [id, created, canceled] =
            fields::find(&response, [tag::WATCH_ID, tag::WATCH_CREATED, tag::WATCH_CANCELED])?;
        ensure!(canceled.integer == 0, "the server canceled a watcher");
        self.created += usize::from(created.integer != 0);
        let expected = self.expected.get_mut(id.integer as usize);
        let expected = expected.ok_or("a response has an unknown watch id")?;
        let mut unread: &[u8] = &response;
        while let Some((field_tag, field)) = fields::take(&mut unread)? {
            if field_tag != tag::WATCH_EVENTS {
                continue;
            }
            let [kv] = fields::find(field.bytes, [tag::EVENT_KV])?;
            let [revision] = fields::find(kv.bytes, [tag::KV_MOD_REVISION])?;
            let found = revision.integer as i64;
            ensure!(found == *expected, "a watcher got revision {found} in place of {expected}");
            *expected += 1;
        }
        Ok(())
    }
}
