//! Tests `RangeStream`, which returns a range in chunks (R2, G19).

use detcd_api::etcdserverpb::{CompactionRequest, PutRequest, RangeRequest, RangeResponse};
use detcd_api::{Client, Error};
use tonic::Status;

use crate::member::{self, Channel};

async fn put(client: &Client<Channel>, key: &str, bytes: usize) {
    client.kv().put(PutRequest::new(key.to_owned(), vec![b'v'; bytes])).await.unwrap();
}

async fn with_keys(count: usize, bytes: usize) -> (member::Member, Client<Channel>) {
    let (member, client) = member::with_client().await;
    for number in 0..count {
        put(&client, &format!("k{number:02}"), bytes).await;
    }
    (member, client)
}

async fn stream(
    client: &Client<Channel>,
    request: RangeRequest,
) -> Result<Vec<RangeResponse>, Status> {
    let mut chunks = Vec::new();
    let mut stream = client.kv().range_stream(request).await?.into_inner();
    while let Some(chunk) = stream.message().await? {
        chunks.push(chunk.range_response.unwrap());
    }
    Ok(chunks)
}

/// Joins the chunks to one response. Only the last chunk may contain a header and totals.
fn joined(chunks: Vec<RangeResponse>) -> RangeResponse {
    let (last, rest) = chunks.split_last().unwrap();
    for chunk in rest {
        assert_eq!((chunk.header, chunk.count, chunk.more), (None, 0, false));
        assert!(!chunk.kvs.is_empty());
    }
    let mut whole = last.clone();
    whole.kvs = chunks.into_iter().flat_map(|chunk| chunk.kvs).collect();
    whole
}

#[tokio::test]
async fn the_joined_chunks_equal_the_range_response() {
    let (_member, client) = with_keys(45, 3).await;
    put(&client, "k03", 3).await;
    for request in [
        RangeRequest::all(),
        RangeRequest { limit: 1, ..RangeRequest::all() },
        RangeRequest { limit: 10, ..RangeRequest::all() },
        RangeRequest { limit: 11, ..RangeRequest::all() },
        RangeRequest { limit: 44, ..RangeRequest::all() },
        RangeRequest { limit: 45, ..RangeRequest::all() },
        RangeRequest { limit: -1, ..RangeRequest::all() },
        RangeRequest { revision: 20, ..RangeRequest::all() },
        RangeRequest { keys_only: true, serializable: true, ..RangeRequest::all() },
        RangeRequest { count_only: true, ..RangeRequest::all() },
        RangeRequest { sort_order: 1, ..RangeRequest::all() },
        RangeRequest { sort_target: 3, ..RangeRequest::all() },
        RangeRequest { sort_target: 3, limit: 12, ..RangeRequest::all() },
        RangeRequest::key("k07"),
        RangeRequest::key("none"),
        RangeRequest::between("k05", "k20"),
        RangeRequest::between("b", "a"),
    ] {
        let range = client.kv().range(request.clone()).await.unwrap().into_inner();
        let chunks = stream(&client, request.clone()).await.unwrap();
        assert_eq!(joined(chunks), range, "{request:?}");
    }
    assert_eq!(stream(&client, RangeRequest::all()).await.unwrap()[0].kvs.len(), 10);
}

#[tokio::test]
async fn chunk_sizes_adapt_to_max_request_bytes() {
    let (_member, client) = with_keys(40, 600_000).await;
    let chunks = stream(&client, RangeRequest::all()).await.unwrap();
    let sizes: Vec<usize> = chunks.iter().map(|chunk| chunk.kvs.len()).collect();
    // The first chunk has 10 keys and 6 MB. The member halves the number of keys until a chunk has at most twice the
    // maximum request size of 1.5 MB.
    assert_eq!(sizes, [10, 5, 5, 5, 5, 5, 5]);
}

#[tokio::test]
async fn concurrent_writes_do_not_appear_in_the_stream() {
    let (_member, client) = with_keys(30, 1).await;
    let mut chunks = client.kv().range_stream(RangeRequest::all()).await.unwrap().into_inner();
    let mut kvs = chunks.message().await.unwrap().unwrap().range_response.unwrap().kvs;
    put(&client, "k29", 2).await;
    put(&client, "k30", 2).await;
    let mut revision = 0;
    while let Some(chunk) = chunks.message().await.unwrap() {
        let chunk = chunk.range_response.unwrap();
        kvs.extend(chunk.kvs);
        revision = chunk.header.map_or(0, |header| header.revision);
    }
    assert_eq!((kvs.len(), revision), (30, 31));
    assert!(kvs.iter().all(|kv| kv.value.len() == 1));
}

#[tokio::test]
async fn invalid_range_streams_fail_with_etcds_errors() {
    let (_member, client) = member::with_client().await;
    put(&client, "k", 1).await;
    put(&client, "k", 1).await;
    client.kv().compact(CompactionRequest { revision: 3, physical: true }).await.unwrap();
    let sorted = || Status::unimplemented("RangeStream does not support custom sort orders");
    let filtered = Status::unimplemented("RangeStream does not support revision filters");
    for (request, due) in [
        (RangeRequest::default(), Error::EmptyKey.into()),
        (RangeRequest { sort_order: 9, ..RangeRequest::all() }, Error::InvalidSortOption.into()),
        (RangeRequest { sort_order: 2, min_mod_revision: 1, ..RangeRequest::all() }, sorted()),
        (RangeRequest { sort_order: 1, sort_target: 3, ..RangeRequest::all() }, sorted()),
        (RangeRequest { max_create_revision: -1, ..RangeRequest::all() }, filtered),
        (RangeRequest { revision: 2, ..RangeRequest::all() }, Error::Compacted.into()),
        (RangeRequest { revision: 4, ..RangeRequest::all() }, Error::FutureRev.into()),
    ] {
        let refused = stream(&client, request).await.unwrap_err();
        assert_eq!((refused.code(), refused.message()), (due.code(), due.message()));
    }
}
