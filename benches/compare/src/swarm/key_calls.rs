//! Sends ranges, writes and transactions, and checks their answers.

use std::ops::Range;

use bytes::Bytes;
use detcd_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::response_op::Response;
use detcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest,
    TxnRequest,
};

use super::call::{List, Order};
use super::data::CREATED;
use super::operation::Operation;
use crate::connection::method;
use crate::dataset::put;
use crate::failure::{Result, ensure};
use crate::fields::{self, tag};

impl Operation<'_> {
    pub(super) async fn list(&self, list: List) -> Result<()> {
        let (data, width) = (self.data, list.width.min(self.data.keys.keys));
        let (first, key, range_end) = data.span(self.number, width);
        let mut request = RangeRequest {
            limit: list.limit as i64,
            revision: if list.is_old { data.old_revision() } else { 0 },
            keys_only: list.keys_only,
            count_only: list.count_only,
            serializable: list.serializable,
            ..RangeRequest::between(key, range_end)
        };
        match list.order {
            Order::Key => {}
            Order::Descending => request.set_sort_order(SortOrder::Descend),
            Order::Value => {
                request.set_sort_target(SortTarget::Value);
                // Without an order, etcd applies the limit before it sorts.
                request.set_sort_order(SortOrder::Ascend);
            }
        }
        let response = self.connection.range_encoded(&request).await?;
        self.check_list(list, first..first + width, &response)
    }

    fn check_list(&self, list: List, keys: Range<u64>, mut response: &[u8]) -> Result<()> {
        let (data, width) = (self.data, keys.end - keys.start);
        let (versions, revision) = match list.is_old {
            true => (data.history_start()..=data.old_revision(), data.old_revision()),
            false => (data.last_version_start()..=i64::MAX, i64::MAX),
        };
        let (mut found, mut count, mut more) = (Vec::new(), 0, false);
        while let Some((field_tag, field)) = fields::take(&mut response)? {
            match field_tag {
                tag::RANGE_COUNT => count = field.integer,
                tag::RANGE_MORE => more = field.integer != 0,
                tag::RANGE_KVS => {
                    let row = data.row(field.bytes, list.keys_only)?;
                    ensure!(versions.contains(&row.revision), "{list} read a wrong version");
                    found.push(row.number);
                }
                _ => {}
            }
        }
        let limit = if list.limit == 0 { width } else { list.limit.min(width) };
        let (rows, has_more) =
            if list.count_only { (0, false) } else { (limit as usize, limit < width) };
        ensure!(
            (count, more) == (width, has_more),
            "{list} has the count {count}, and more: {more}"
        );
        let is_right = match list.order {
            Order::Key => found.into_iter().eq(keys.take(rows)),
            Order::Descending => found.into_iter().eq(keys.rev().take(rows)),
            // Keys with equal values may come in any order.
            Order::Value => {
                let value = |number| data.value_at(number, revision);
                let mut values = Vec::from_iter(keys.map(value));
                values.sort_unstable();
                found.into_iter().map(value).eq(values.into_iter().take(rows))
            }
        };
        ensure!(is_right, "{list} returned wrong keys");
        Ok(())
    }

    pub(super) async fn put(&self, prev_kv: bool) -> Result<()> {
        self.announce_puts([self.number].into_iter()).await;
        let request = PutRequest {
            prev_kv,
            ..PutRequest::new(self.data.keys.key(self.number), self.value())
        };
        let response: PutResponse = self.connection.unary(method!("KV/Put"), &request).await?;
        let is_right = response.prev_kv.map(|kv| kv.value) == prev_kv.then_some(request.value);
        ensure!(is_right, "a put returned a wrong previous value");
        Ok(())
    }

    pub(super) async fn create(&self) -> Result<()> {
        self.data.count_created();
        self.connection.put(self.new_key(0), self.value()).await.map(drop)
    }

    pub(super) async fn delete(&self, keys: u64, prev_kv: bool) -> Result<()> {
        let success = (0..keys).map(|at| put(self.new_key(at), self.value())).collect();
        self.connection.txn(&TxnRequest { success, ..TxnRequest::default() }).await?;
        let end = if keys == 1 { Bytes::new() } else { self.new_key(keys) };
        let request =
            DeleteRangeRequest { prev_kv, ..DeleteRangeRequest::between(self.new_key(0), end) };
        let DeleteRangeResponse { deleted, prev_kvs, .. } =
            self.connection.unary(method!("KV/DeleteRange"), &request).await?;
        ensure!(deleted as u64 == keys, "{deleted} of {keys} keys were deleted");
        let previous = prev_kvs.iter().filter(|kv| kv.value == self.value()).count() as u64;
        ensure!(previous == u64::from(prev_kv) * keys, "a delete returned wrong previous values");
        Ok(())
    }

    pub(super) async fn txn(&self, compares: u64, reads: u64, puts: u64) -> Result<()> {
        let keys = &self.data.keys;
        let numbers =
            |count: u64| (0..count.min(keys.keys)).map(|at| keys.shuffled(self.number + at));
        self.announce_puts(numbers(puts)).await;
        let compare = numbers(compares).map(|number| Compare {
            key: keys.key(number),
            target: CompareTarget::Value.into(),
            target_union: Some(TargetUnion::Value(keys.value(number))),
            ..Compare::default()
        });
        let gets = numbers(reads).map(|number| RangeRequest::key(keys.key(number)).into());
        let success =
            gets.chain(numbers(puts).map(|at| put(keys.key(at), keys.value(at)))).collect();
        let request = TxnRequest { compare: compare.collect(), success, failure: Vec::new() };
        let response = self.connection.txn(&request).await?;
        ensure!(response.succeeded, "a comparison with the right value failed");
        let values = response.responses.into_iter().filter_map(|it| match it.response? {
            Response::ResponseRange(mut range) => Some(range.kvs.pop()?.value),
            _ => None,
        });
        ensure!(values.eq(numbers(reads).map(|at| keys.value(at))), "a txn read a wrong value");
        Ok(())
    }

    async fn announce_puts(&self, numbers: impl Iterator<Item = u64> + Clone) {
        numbers.clone().for_each(|number| self.data.count_put(number));
        self.deliveries.expect(numbers).await;
    }

    pub(super) fn value(&self) -> Bytes {
        self.data.keys.value(self.number)
    }

    /// A key that no other operation uses.
    pub(super) fn new_key(&self, position: u64) -> Bytes {
        format!("{CREATED}{:010}/{:010}/{position:03}", self.number, self.index).into()
    }
}
