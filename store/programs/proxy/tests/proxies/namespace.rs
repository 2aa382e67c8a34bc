//! `--namespace`.

use detcd_api::etcdserverpb::*;
use detcd_api::v3electionpb::{CampaignRequest, LeaderRequest, ProclaimRequest, ResignRequest};
use detcd_api::v3lockpb::{LockRequest, UnlockRequest};
use tonic::Code;

use crate::world::proxied;

#[tokio::test]
async fn keys_outside_the_namespace_are_out_of_reach() {
    let (member, _proxy, user) = proxied("--namespace=n/").await;
    let outside = member.user().await;
    let mut watch = user.watch(0).await;
    user.grant(1).await;
    for (user, key) in [(&outside, "a"), (&outside, "n0"), (&user, "k")] {
        user.client.kv().put(PutRequest { lease: 1, ..PutRequest::new(key, "v") }).await.unwrap();
    }
    assert_eq!(outside.all().await.unwrap(), "a=v n/k=v n0=v");
    assert_eq!(user.all().await.unwrap(), "k=v");
    assert_eq!(user.put("", "v").await.unwrap_err().code(), Code::InvalidArgument);
    let keyless = DeleteRangeRequest { range_end: "\0".into(), ..Default::default() };
    let refused = user.client.kv().delete_range(keyless).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    assert_eq!(watch.next().await.unwrap().events[0].kv.as_ref().unwrap().key, "k");
    let mut parts = user.client.kv().range_stream(RangeRequest::all()).await.unwrap().into_inner();
    let kvs = parts.message().await.unwrap().unwrap().range_response.unwrap().kvs;
    assert_eq!(kvs[0].key, "k");
    let lease =
        user.client.lease().lease_time_to_live(LeaseTimeToLiveRequest { id: 1, keys: true }).await;
    assert_eq!(lease.unwrap().into_inner().keys, ["k"]);

    let exists = Compare {
        key: "k".into(),
        target_union: Some(compare::TargetUnion::Version(1)),
        ..Default::default()
    };
    let txn = |request: RequestOp| TxnRequest {
        compare: vec![exists.clone()],
        success: vec![request],
        failure: Vec::new(),
    };
    let delete = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: true };
    let nested = txn(txn(delete.into()).into());
    let answer = format!("{:?}", user.client.kv().txn(nested).await.unwrap());
    assert!(answer.contains(&format!("prev_kvs: {kvs:?}")), "{answer}");
    assert_eq!(outside.all().await.unwrap(), "a=v n0=v");
}

#[tokio::test]
async fn locks_and_elections_lie_in_the_namespace() {
    let (member, _proxy, user) = proxied("--namespace=n/").await;
    let outside = member.user().await;
    let (mut lock, mut election) = (user.client.lock(), user.client.election());
    user.grant(1).await;
    let key = lock.lock(LockRequest { name: "l".into(), lease: 1 }).await.unwrap().into_inner().key;
    let won =
        election.campaign(CampaignRequest { name: "e".into(), lease: 1, value: "1".into() }).await;
    let leader = won.unwrap().into_inner().leader;
    election.proclaim(ProclaimRequest { leader: leader.clone(), value: "2".into() }).await.unwrap();
    assert_eq!(outside.all().await.unwrap(), "n/e/1=2 n/l/1=");
    let mut leaders = election.observe(LeaderRequest { name: "e".into() }).await.unwrap();
    assert_eq!(leaders.get_mut().message().await.unwrap().unwrap().kv.unwrap().key, "e/1");
    lock.unlock(UnlockRequest { key }).await.unwrap();
    election.resign(ResignRequest { leader }).await.unwrap();
    assert_eq!(outside.all().await.unwrap(), "");
}
