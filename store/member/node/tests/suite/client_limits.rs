//! Compares the refusals of `--client-limits` with a model.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::*;
use futures_util::future::join_all;
use sim::ClusterConfig;
use tonic::Code;

use crate::operator::*;

fn limited() -> ClusterConfig {
    settings(2, |it| {
        let limits = ["prefix=a/ keys=5 bytes=300", "prefix=r/ rate=3"];
        (it.client_limits, it.sizes.chunk_rows) = (limits.map(|it| it.parse().unwrap()).into(), 3);
    })
}

async fn is_admitted(api: &Api, key: String, bytes: usize) -> bool {
    let put = PutRequest::new(key, vec![0; bytes]);
    let txn = TxnRequest { success: vec![put.clone().into()], ..Default::default() };
    let error =
        if below(2) == 0 { api.kv().put(put).await.err() } else { api.kv().txn(txn).await.err() };
    error.inspect(|it| assert_eq!(it.code(), Code::ResourceExhausted)).is_none()
}

#[test]
fn concurrent_writes_do_not_pass_a_limit_together() {
    operate(1, limited(), async |op| {
        let api = op.ready().await;
        for (prefix, expected) in [("a", 1..=5), ("r", 3..=3), ("r", 3..=3), ("b", 20..=20)] {
            let writes = (0..20).map(|key| is_admitted(&api, format!("{prefix}/{key}"), 0));
            let admitted = join_all(writes).await.into_iter().filter(|it| *it).count();
            assert!(expected.contains(&admitted), "{prefix}/ admits {admitted} writes");
            wait(1_100).await;
        }
    });
}

#[test]
fn any_member_admits_a_write_exactly_if_its_prefix_has_room() {
    operate(1, limited(), async |op| {
        let (apis, mut model) = ([op.ready().await, op.api(2).await], BTreeMap::new());
        for _ in 0..200 {
            let (api, key) = (pick(&apis), format!("a/{}", below(8)));
            // The member has then applied the other member's writes.
            api.kv().range(RangeRequest::key("a")).await.unwrap();
            match below(12) {
                0 => compact(&api, put(&api, "a0", 300).await).await,
                1..3 => {
                    model.remove(&key);
                    api.kv().delete_range(DeleteRangeRequest::key(key)).await.unwrap();
                }
                3..5 => {
                    // Only a deletion without an end may overlap a put.
                    let deletion = DeleteRangeRequest {
                        range_end: "\0".into(),
                        ..DeleteRangeRequest::key(key.clone())
                    };
                    let success =
                        vec![PutRequest::new(key.clone(), vec![0; 60]).into(), deletion.into()];
                    if api.kv().txn(TxnRequest { success, ..Default::default() }).await.is_ok() {
                        model.retain(|it, _| *it < key);
                    }
                }
                _ => {
                    let (bytes, mut after) = (below(130), model.clone());
                    after.insert(key.clone(), key.len() + bytes);
                    let fits = after.len() <= 5 && after.values().sum::<usize>() <= 300;
                    assert_eq!(is_admitted(&api, key, bytes).await, fits, "{model:?} to {after:?}");
                    model = if fits { after } else { model };
                }
            }
        }
    });
}
