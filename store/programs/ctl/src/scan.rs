//! Reads all keys under a prefix at one revision, one page at a time.

use std::collections::VecDeque;

use detcd_api::etcdserverpb::RangeRequest;
use detcd_api::mvccpb::KeyValue;

use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;
use crate::session::{RequestFailure, Session};

/// Target size of a page.
const PAGE_BYTES: usize = 4 << 20;
const PAGE_KEYS_MAX: usize = 1000;
/// The first page is small, because the size of the values is still unknown.
const FIRST_PAGE_KEYS: i64 = 10;

pub(crate) struct Scan {
    session: Session,
    /// The request for the next page.
    request: RangeRequest,
    page: VecDeque<KeyValue>,
    has_more: bool,
    pub(crate) done: u64,
    pub(crate) total: u64,
}

impl Scan {
    /// Reads the first page. Revision 0 is the current one.
    pub(crate) async fn begin(session: &Session, prefix: &[u8], revision: i64) -> Result<Self> {
        if revision < 0 {
            return Err(Failure::arguments(format!("revision {revision} is negative")));
        }
        let KeyRange { key, end } = KeyRange::prefix(prefix);
        let request =
            RangeRequest { revision, limit: FIRST_PAGE_KEYS, ..RangeRequest::between(key, end) };
        let (session, page) = (session.clone(), VecDeque::new());
        let mut scan = Self { session, request, page, has_more: true, done: 0, total: 0 };
        scan.fill().await?;
        Ok(scan)
    }

    pub(crate) fn revision(&self) -> i64 {
        self.request.revision
    }

    /// The key-value that `next` returns.
    pub(crate) fn peek(&self) -> Option<&KeyValue> {
        self.page.front()
    }

    pub(crate) async fn next(&mut self) -> Result<Option<KeyValue>> {
        let kv = self.page.pop_front();
        self.done += u64::from(kv.is_some());
        if self.page.is_empty() && self.has_more {
            self.fill().await?;
        }
        Ok(kv)
    }

    async fn fill(&mut self) -> Result<()> {
        let mut read = self.read_page().await;
        if read.as_ref().is_err_and(|unanswered| unanswered.is_lost) {
            self.session.reconnect().await?;
            // Retry with a small page, in case the request timed out because of unexpectedly large values.
            self.request.limit = self.request.limit.min(FIRST_PAGE_KEYS);
            read = self.read_page().await;
        }
        read.map_err(|unanswered| match self.revision() {
            0 => unanswered.failure,
            revision => unanswered.failure.because(&format!("cannot read revision {revision}")),
        })
    }

    async fn read_page(&mut self) -> Result<(), RequestFailure> {
        let read = || async { self.session.client.kv().range(self.request.clone()).await };
        let found = self.session.attempt(read).await?;
        if self.request.revision == 0 {
            self.request.revision = found.header.as_ref().map_or(0, |header| header.revision);
        }
        if let Some(last) = found.kvs.last() {
            // Appending a zero byte gives the smallest key after `last`.
            self.request.key = [&last.key[..], b"\0"].concat().into();
        }
        let bytes: usize = found.kvs.iter().map(|kv| kv.key.len() + kv.value.len()).sum();
        self.request.limit = next_limit(found.kvs.len(), bytes) as i64;
        self.total = self.total.max(found.count.unsigned_abs());
        self.has_more = found.more;
        self.page = found.kvs.into();
        Ok(())
    }
}

/// The key limit for the next page, given the key count and size of the previous page. The limit at most doubles,
/// because later values may be much larger than the few seen so far.
fn next_limit(keys: usize, bytes: usize) -> usize {
    (PAGE_BYTES * keys / bytes.max(1)).min(2 * keys).clamp(1, PAGE_KEYS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_grow_slowly_and_shrink_at_once() {
        let pages = [(10, 100), (640, 6400), (1000, 1000 << 20), (1, 9 << 20), (0, 0)];
        assert_eq!(pages.map(|(keys, bytes)| next_limit(keys, bytes)), [20, 1000, 4, 1, 1]);
    }
}
