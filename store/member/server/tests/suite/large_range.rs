//! Tests ranges with more rows than one chunk, which a member packs and sends in several parts.

use detcd_api::Client;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::response_op::Response;
use detcd_api::etcdserverpb::{PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest};
use tonic::codec::CompressionEncoding;

use crate::member::{self, Channel};

const KEYS: usize = 2_500;

fn txn(requests: impl IntoIterator<Item = RequestOp>) -> TxnRequest {
    TxnRequest { success: requests.into_iter().collect(), ..TxnRequest::default() }
}

/// Writes the keys in a scattered order, with values from 0 bytes to more than one part of a response.
async fn filled() -> (member::Member, Client<Channel>) {
    let (member, client) = member::with_client().await;
    let put = |position: usize| {
        let number = position * 997 % KEYS;
        let bytes = if number % 500 == 1 { 100_000 } else { number % 300 };
        PutRequest::new(format!("k{number:04}"), vec![number as u8; bytes]).into()
    };
    for first in (0..KEYS + 300).step_by(100) {
        client.kv().txn(txn((first..first + 100).map(put))).await.unwrap();
    }
    (member, client)
}

/// Returns the expected response. A range inside a transaction bypasses the packing and encoding under test.
async fn in_txn(client: &Client<Channel>, request: RangeRequest) -> RangeResponse {
    let mut answer = client.kv().txn(txn([request.into()])).await.unwrap().into_inner();
    let Some(Response::ResponseRange(range)) = answer.responses.remove(0).response else {
        panic!("not a range");
    };
    RangeResponse { header: answer.header, ..range }
}

#[tokio::test]
async fn a_large_range_equals_the_same_range_in_a_transaction() {
    let (_member, client) = filled().await;
    let sorted = |target: SortTarget, order: SortOrder, limit| RangeRequest {
        sort_target: target.into(),
        sort_order: order.into(),
        limit,
        ..RangeRequest::all()
    };
    for request in [
        RangeRequest::all(),
        RangeRequest { limit: 1_000, ..RangeRequest::all() },
        RangeRequest { limit: 1_001, ..RangeRequest::all() },
        RangeRequest { revision: 20, ..RangeRequest::all() },
        RangeRequest { min_mod_revision: 10, ..RangeRequest::all() },
        RangeRequest { keys_only: true, revision: 26, ..RangeRequest::all() },
        sorted(SortTarget::Key, SortOrder::Descend, 1_500),
        sorted(SortTarget::Mod, SortOrder::Descend, 1_500),
        sorted(SortTarget::Version, SortOrder::None, 1_500),
        sorted(SortTarget::Value, SortOrder::Ascend, 1_500),
    ] {
        let range = client.kv().range(request.clone()).await.unwrap().into_inner();
        assert!(range.kvs.len() >= 1_000, "{request:?}");
        assert!(range == in_txn(&client, request.clone()).await, "{request:?}");
    }
}

#[tokio::test]
async fn a_large_range_is_complete_in_a_stream_with_gzip_and_as_json() {
    let (member, client) = filled().await;
    let expected = in_txn(&client, RangeRequest::all()).await.kvs;
    assert_eq!(expected.len(), KEYS);

    let mut chunks = client.kv().range_stream(RangeRequest::all()).await.unwrap().into_inner();
    let (mut streamed, mut largest) = (Vec::new(), 0);
    while let Some(chunk) = chunks.message().await.unwrap() {
        let kvs = chunk.range_response.unwrap().kvs;
        largest = largest.max(kvs.len());
        streamed.extend(kvs);
    }
    assert!(streamed == expected && largest > 1_000, "at most {largest} keys in a chunk");

    let gzip = CompressionEncoding::Gzip;
    let mut compressing = client.kv().send_compressed(gzip).accept_compressed(gzip);
    assert!(compressing.range(RangeRequest::all()).await.unwrap().into_inner().kvs == expected);

    let body = r#"{"key": "AA==", "range_end": "AA=="}"#;
    let json = member.post("/v3/kv/range", body).await.json().await;
    assert_eq!(json["kvs"].as_array().unwrap().len(), KEYS);
}
