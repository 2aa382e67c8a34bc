//! Tests that a limited prefix cannot fill the database with its history (K51).

use detcd_api::etcdserverpb::{CompactionRequest, DeleteRangeRequest, PutRequest, TxnRequest};
use detcd_testing::rng::Rng;
use futures_util::future::join_all;

use crate::member;

const QUOTA: usize = 1 << 20;

#[tokio::test]
async fn rewrites_stop_at_half_of_the_quota_until_a_compaction() {
    let member = member::start_with(|config| {
        config.quota_backend_bytes = QUOTA as i64;
        let limits = ["prefix=a/ keys=1", "prefix=b/ bytes=100000"];
        config.client_limits = limits.map(|it| it.parse().unwrap()).into();
    })
    .await;
    let (client, mut rng) = (member.client(), Rng(1));
    let put = async |request| client.kv().put(request).await;
    put(PutRequest::new("a/k", vec![0; QUOTA])).await.unwrap_err();
    for round in 0..9 {
        let bytes = 10_000 + rng.below(30_000) as usize;
        let (whole, mut written) = (PutRequest::new("a/k", vec![0; bytes]), 0);
        let refusal = loop {
            if let Err(refusal) = put(whole.clone()).await {
                break refusal;
            }
            written += bytes;
            let again = match round % 3 {
                0 => whole.clone(),
                1 => PutRequest { ignore_value: true, ..PutRequest::new("a/k", "") },
                _ => {
                    client.kv().delete_range(DeleteRangeRequest::key("a/k")).await.unwrap();
                    continue;
                }
            };
            let answers = join_all((0..rng.below(150)).map(|_| put(again.clone()))).await;
            written += bytes * answers.iter().flatten().count();
        };
        assert!(refusal.message().contains("prefix=a/ is limited to as much history"), "{refusal}");
        assert!((QUOTA / 3..QUOTA * 11 / 20).contains(&written), "round {round}: {written}");
        put(PutRequest::new("other", vec![0; 100_000])).await.unwrap();
        put(PutRequest::new("b/k", vec![0; 50_000])).await.unwrap();
        let deleted = client.kv().delete_range(DeleteRangeRequest::all()).await.unwrap();
        let revision = deleted.into_inner().header.unwrap().revision;
        client.kv().compact(CompactionRequest { revision, physical: true }).await.unwrap();
    }
}

#[tokio::test]
async fn a_value_that_its_own_transaction_deletes_counts_as_history() {
    let member = member::start_with(|config| {
        config.quota_backend_bytes = QUOTA as i64;
        config.client_limits = vec!["prefix=a/ keys=1".parse().unwrap()];
    })
    .await;
    let success =
        vec![PutRequest::new("a/k", vec![0; 20_000]).into(), DeleteRangeRequest::all().into()];
    let (client, txn) = (member.client(), TxnRequest { success, ..Default::default() });
    let mut written = 0;
    while client.kv().txn(txn.clone()).await.is_ok() {
        written += 20_000;
    }
    assert!((QUOTA / 3..QUOTA * 11 / 20).contains(&written), "{written}");
}
