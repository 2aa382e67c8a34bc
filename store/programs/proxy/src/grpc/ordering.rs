//! Keeps serializable reads from going back in time, for example after a failover to a member that lags.

use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::SeqCst;

use bytes::Bytes;
use detcd_api::etcdserverpb::{RangeRequest, ResponseHeader};
use tonic::Status;

use super::codec::{decode, encode};
use super::methods;

/// The field that all responses of the KV service have.
#[derive(prost::Message)]
struct Headed {
    #[prost(message, tag = "1")]
    header: Option<ResponseHeader>,
}

#[derive(Default)]
pub(super) struct Ordering {
    /// The newest revision of the noted responses.
    newest: AtomicI64,
}

impl Ordering {
    /// Returns the revision of a response of the KV service.
    pub(super) fn note(&self, response: &Bytes) -> Result<i64, Status> {
        let revision = decode::<Headed>(response.clone())?.header.unwrap_or_default().revision;
        self.newest.fetch_max(revision, SeqCst);
        Ok(revision)
    }

    /// Sends a `Range` or a read-only `Txn`. If its response is too old, repeats it when the member has caught up.
    pub(super) async fn read<F: Future<Output = Result<Bytes, Status>>>(
        &self,
        (path, request): (&'static str, &Bytes),
        send: impl Fn(&'static str, Bytes) -> F,
    ) -> Result<Bytes, Status> {
        let newest = self.newest.load(SeqCst);
        let attempt = || async {
            let response = send(path, request.clone()).await?;
            Ok::<_, Status>((self.note(&response)? >= newest).then_some(response))
        };
        if let Some(response) = attempt().await? {
            return Ok(response);
        }
        // A member catches up for a linearizable read before it checks the permission.
        _ = send(
            methods::RANGE,
            encode(&RangeRequest { count_only: true, ..RangeRequest::key("\0") }),
        )
        .await;
        attempt().await?.ok_or_else(|| {
            Status::unavailable(format!(
                "the member has not reached revision {newest}, which the proxy has seen; \
                 if the cluster was restored, restart the proxy"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use detcd_api::etcdserverpb::RangeResponse;

    use super::*;

    fn response(revision: i64) -> Bytes {
        let header = Some(ResponseHeader { revision, ..Default::default() });
        encode(&RangeResponse { header, count: 1, ..Default::default() })
    }

    #[tokio::test]
    async fn only_a_read_that_goes_back_makes_the_member_catch_up() {
        let ordering = Ordering::default();
        let request = encode(&RangeRequest { serializable: true, ..RangeRequest::all() });
        for (applied, committed, expected) in [(5, 9, 5), (5, 9, 5), (4, 9, 9), (8, 10, 10)] {
            let applied = Cell::new(applied);
            let member = async |_, request| {
                if !decode::<RangeRequest>(request)?.serializable {
                    applied.set(committed);
                }
                Ok(response(applied.get()))
            };
            let read = ordering.read((methods::RANGE, &request), member).await;
            assert_eq!(read.unwrap(), response(expected));
        }
    }
}
