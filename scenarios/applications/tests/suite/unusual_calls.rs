//! Tests that the built-in checkers accept calls that the built-in workload never makes.

use std::time::Duration;

use detcd_sim::client::Client;
use detcd_sim::client::api::etcdserverpb::{
    CompactionRequest, Compare, LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
    PutRequest, RequestOp, StatusRequest, TxnRequest,
};
use detcd_sim::{Machine, Outcome};
use tokio::time::sleep;

use crate::small;

fn passes<F: Future<Output = Outcome> + Send + 'static>(name: &str, calls: fn(Client) -> F) {
    let program = move |machine: Machine<bool>| async move {
        calls(machine.client()).await?;
        machine.update(|is_done| *is_done = true);
        Ok(())
    };
    let test = small(name).recovery_limit(Duration::from_secs(9)).program("a", program);
    test.eventually("all calls are made", |is_done| *is_done).run();
}

fn leased(lease: i64) -> PutRequest {
    PutRequest { key: lease.to_string().into(), lease, ..Default::default() }
}

#[test]
fn a_lease_id_is_used_again() {
    passes("same-id", |client| async move {
        for ttl in [5, 9] {
            client.lease().lease_grant(LeaseGrantRequest { ttl, id: -7 }).await?;
            client.lease().lease_grant(LeaseGrantRequest { ttl, id: -7 }).await.unwrap_err();
            let request = LeaseTimeToLiveRequest { id: -7, keys: true };
            client.lease().lease_time_to_live(request).await?;
            client.lease().lease_revoke(LeaseRevokeRequest { id: -7 }).await?;
        }
        Ok(())
    });
}

#[test]
fn one_transaction_attaches_keys_to_two_leases() {
    passes("two-leases", |client| async move {
        for id in [1, 2] {
            client.lease().lease_grant(LeaseGrantRequest { ttl: 9, id }).await?;
        }
        let success = vec![leased(1).into(), leased(2).into()];
        client.kv().txn(TxnRequest { success, ..Default::default() }).await?;
        for id in [1, 2] {
            client.lease().lease_revoke(LeaseRevokeRequest { id }).await?;
        }
        Ok(())
    });
}

#[test]
fn no_recorded_response_shows_the_revision_of_an_expiry() {
    passes("unseen-expiry", |client| async move {
        client.lease().lease_grant(LeaseGrantRequest { ttl: 2, id: 1 }).await?;
        client.kv().put(leased(1)).await?;
        sleep(Duration::from_secs(4)).await;
        let put = PutRequest { ignore_value: true, lease: 0, ..leased(1) };
        client.kv().put(put).await.unwrap_err();
        let status = client.maintenance().status(StatusRequest {}).await?;
        let revision = status.into_inner().header.unwrap().revision;
        client.kv().compact(CompactionRequest { revision, physical: false }).await?;
        Ok(())
    });
}

#[test]
fn a_transaction_is_malformed() {
    passes("malformed", |client| async move {
        let success = vec![RequestOp { request: None }];
        client.kv().txn(TxnRequest { success, ..Default::default() }).await.unwrap_err();
        client.kv().put(leased(0)).await?;
        for (result, target) in [(9, 0), (9, 3), (0, 9), (1, 9)] {
            let compare = vec![Compare { key: "0".into(), result, target, ..Default::default() }];
            let success = vec![leased(0).into()];
            client.kv().txn(TxnRequest { compare, success, ..Default::default() }).await?;
        }
        Ok(())
    });
}
