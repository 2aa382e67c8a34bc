//! Tests `--bootstrap-defrag-threshold-megabytes`.

use detcd_api::etcdserverpb::{CompactionRequest, StatusRequest};

use super::connections::{connected, logged, put, started};

#[tokio::test]
async fn a_starting_member_defragments_above_its_threshold() {
    let member = started(&["--bootstrap-defrag-threshold-megabytes=1", "--unsafe-no-fsync"]);
    let size = async || {
        let status = connected(&member).await.maintenance().status(StatusRequest {}).await;
        status.unwrap().into_inner().db_size
    };
    let client = connected(&member).await;
    // Three of twenty values are overwritten, which is too little for a rewrite in the background.
    for n in 0..20 {
        put(&client, &format!("k{}", n % 17), &"v".repeat(500_000)).await.unwrap();
    }
    // Compacting at revision 1 only flushes the values to the database file. Compacting at 21 then frees their space.
    for revision in [1, 21] {
        client.kv().compact(CompactionRequest { revision, physical: true }).await.unwrap();
    }
    let before = size().await;
    assert!(!member.log().contains("defragmented"));
    member.kill();
    member.start();
    logged(&member, "defragmented the database at startup", 1).await;
    assert!(size().await < before - 1_400_000);
}
