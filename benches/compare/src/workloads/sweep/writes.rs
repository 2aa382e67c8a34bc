//! Puts, deletes and transactions on existing keys.

use detcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, TxnRequest,
};

use super::Sweep;
use crate::connection::{Connection, method};
use crate::dataset::Dataset;
use crate::failure::{Result, ensure};
use crate::metric::Sample;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Write {
    Put,
    PutPrevious,
    Txn,
    Delete,
    DeletePrevious,
}

impl Write {
    pub(super) async fn run(self, sweep: &Sweep<'_>) -> Result<Sample> {
        let operations = sweep.flags.scaled(4_000);
        let [old, new] = [0, 1].map(|seed| sweep.data(operations * self.keys(), seed));
        old.write_on(sweep.client()).await?;
        let deletes = matches!(self, Self::Delete | Self::DeletePrevious);
        let sample = sweep
            .measure_writes(operations, async |client, index| {
                if deletes {
                    self.delete(client, &old, index * self.keys()).await
                } else {
                    self.put(client, &old, &new, index).await
                }
            })
            .await?;
        if deletes {
            old.verify_gone(sweep.client()).await?;
        } else {
            new.verify_on(sweep.client()).await?;
        }
        Ok(sample)
    }

    /// The number of keys that one operation changes.
    fn keys(self) -> u64 {
        if self == Self::DeletePrevious { 10 } else { 1 }
    }

    async fn put(
        self,
        client: &Connection,
        old: &Dataset,
        new: &Dataset,
        number: u64,
    ) -> Result<()> {
        let prev_kv = self == Self::PutPrevious;
        let put = PutRequest { prev_kv, ..PutRequest::new(new.key(number), new.value(number)) };
        if self == Self::Txn {
            let compare = vec![Compare::created_at(new.key(number), 0)];
            let txn = TxnRequest { compare, success: Vec::new(), failure: vec![put.into()] };
            ensure!(!client.txn(&txn).await?.succeeded, "a comparison missed an existing key");
            return Ok(());
        }
        let response: PutResponse = client.unary(method!("KV/Put"), &put).await?;
        let expected = prev_kv.then(|| old.value(number));
        ensure!(response.prev_kv.map(|kv| kv.value) == expected, "a previous value is wrong");
        Ok(())
    }

    async fn delete(self, client: &Connection, data: &Dataset, first: u64) -> Result<()> {
        let (mut request, mut previous) = (DeleteRangeRequest::key(data.key(first)), first..first);
        if self == Self::DeletePrevious {
            previous.end += self.keys();
            (request.range_end, request.prev_kv) = (data.key(previous.end), true);
        }
        let response: DeleteRangeResponse =
            client.unary(method!("KV/DeleteRange"), &request).await?;
        ensure!(response.deleted as u64 == self.keys(), "{} keys were deleted", response.deleted);
        let found = response.prev_kvs.into_iter().map(|kv| kv.value);
        ensure!(found.eq(previous.map(|number| data.value(number))), "a previous value is wrong");
        Ok(())
    }
}
