//! Logs slow calls and reads with the same log fields as etcd. At level `debug`, logs all unary calls.

use std::fmt::Display;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest};
use detcd_convert as convert;
use detcd_convert::redact::{Redacted, describe, utc};
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use openraft_rt::Instant;
use prost::Message;

use super::message_counter::PREFIX_BYTES;

/// A completed unary call.
pub(super) struct Ended<'a> {
    pub(super) path: String,
    /// When the call started, measured from the Unix epoch.
    pub(super) started: Duration,
    pub(super) duration: Duration,
    pub(super) is_slow: bool,
    /// The first frame of the request.
    pub(super) request: Option<&'a Bytes>,
    pub(super) request_bytes: u64,
    pub(super) response_bytes: u64,
}

/// Logs and counts a read that took longer than `--warning-apply-duration`. `prefix` labels the kind of read in the log
/// line, as in etcd.
pub(super) fn note_read<R: Runtime, T>(
    replica: &Replica<R>,
    begin: R::Instant,
    prefix: &str,
    request: T,
    response: impl FnOnce() -> String,
) where
    Redacted<T>: Display,
{
    let (duration, patience) = (begin.elapsed(), replica.config().warning_apply_duration);
    if duration <= patience {
        return;
    }
    replica.state().meter().slow();
    tracing::warn!(
        took = ?duration,
        "expected-duration" = ?patience,
        prefix,
        request = describe(request),
        response = response(),
        "apply request took too long"
    );
}

pub(super) fn log(call: &Ended<'_>) {
    let content = call.request.and_then(|request| content(&call.path, request));
    let content = content.unwrap_or_default();
    macro_rules! log {
        ($level:ident) => {
            tracing::$level!(
                "start time" = utc(call.started),
                "time spent" = ?call.duration,
                "response type" = call.path,
                "request size" = call.request_bytes,
                "response size" = call.response_bytes,
                "request content" = content,
                "request stats"
            )
        };
    }
    if call.is_slow { log!(warn) } else { log!(debug) }
}

/// Describes a KV request for the log. Returns `None` for other services, and for compressed or incomplete requests.
fn content(path: &str, request: &Bytes) -> Option<String> {
    let (prefix, message) = request.split_at_checked(PREFIX_BYTES)?;
    if prefix[0] != 0 {
        return None;
    }
    Some(match path.strip_prefix("/etcdserverpb.KV/")? {
        "Range" => describe(&convert::range(RangeRequest::decode(message).ok()?)),
        "Put" => describe(&convert::put(PutRequest::decode(message).ok()?)),
        "DeleteRange" => {
            describe(&convert::delete_range(DeleteRangeRequest::decode(message).ok()?))
        }
        "Txn" => describe(&convert::txn(TxnRequest::decode(message).ok()?)),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_requests_for_keys_are_described() {
        let put = PutRequest::new("k", "secret");
        let mut request = vec![0, 0, 0, 0, 11];
        put.encode(&mut request).unwrap();
        let whole = Bytes::from(request);
        let path = "/etcdserverpb.KV/Put";
        assert_eq!(content(path, &whole).unwrap(), "key:\"k\" value_size:6 ");
        assert_eq!(content(path, &whole.slice(..9)), None);
        assert_eq!(content(path, &whole.slice(..3)), None);
        assert_eq!(content("/etcdserverpb.Auth/UserAdd", &whole), None);
    }
}
