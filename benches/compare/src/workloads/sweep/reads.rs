//! The options of a range.

use detcd_api::etcdserverpb::RangeRequest;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::mvccpb::KeyValue;

use super::Sweep;
use crate::dataset::Dataset;
use crate::failure::{Result, ensure};
use crate::metric::Sample;

/// The number of keys between the ends of a request.
const SPAN: u64 = 100;
const LIMIT: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Read {
    One,
    List,
    Count,
    Keys,
    Limit,
    Descending,
    ByValue,
    OldRevision,
}

impl Read {
    pub(super) async fn run(self, sweep: &Sweep<'_>) -> Result<Sample> {
        let spans = sweep.flags.scaled(50);
        let data = sweep.data(spans * SPAN, 0);
        data.write_on(sweep.client()).await?;
        let revision = sweep.client().revision().await?;
        if self == Self::OldRevision {
            sweep.data(data.keys, 1).write_on(sweep.client()).await?;
        }
        let queries: Vec<_> =
            (0..spans).map(|span| self.query(&data, span * SPAN, revision)).collect();
        let count = if self == Self::One { 1 } else { SPAN as i64 };
        sweep
            .measure_reads(sweep.clients.clone(), async |client, index| {
                let (request, expected) = &queries[(index % spans) as usize];
                let found = client.range(request).await?;
                ensure!(found.count == count, "a range counted {} of {count} keys", found.count);
                let [found, expected] =
                    [&found.kvs, expected].map(|kvs| kvs.iter().map(|kv| (&kv.key, &kv.value)));
                ensure!(found.eq(expected), "a range returned wrong keys or values");
                Ok(())
            })
            .await
    }

    /// A request, and the keys and values that it must return.
    fn query(self, data: &Dataset, first: u64, revision: i64) -> (RangeRequest, Vec<KeyValue>) {
        let mut request = RangeRequest::between(data.key(first), data.key(first + SPAN));
        let kv = |at| KeyValue { key: data.key(at), value: data.value(at), ..KeyValue::default() };
        let mut kvs: Vec<_> = (first..first + SPAN).map(kv).collect();
        match self {
            Self::List | Self::Limit => {}
            Self::One => {
                request.range_end.clear();
                kvs.truncate(1);
            }
            Self::Count => {
                request.count_only = true;
                kvs.clear();
            }
            Self::Keys => {
                request.keys_only = true;
                kvs.iter_mut().for_each(|kv| kv.value.clear());
            }
            Self::Descending => {
                request.set_sort_order(SortOrder::Descend);
                kvs.reverse();
            }
            Self::ByValue => {
                request.set_sort_order(SortOrder::Ascend);
                request.set_sort_target(SortTarget::Value);
                kvs.sort_by(|left, right| left.value.cmp(&right.value));
            }
            Self::OldRevision => request.revision = revision,
        }
        if let Self::Limit | Self::Descending | Self::ByValue = self {
            request.limit = LIMIT as i64;
            kvs.truncate(LIMIT);
        }
        (request, kvs)
    }
}
