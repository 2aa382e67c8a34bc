//! Tests that the checkers accept the recorded calls of programs, and reject them after a response is falsified.

use std::sync::Arc;
use std::time::Duration;

use detcd_client::api::etcdserverpb::{self as rpc, WatchCreateRequest, WatchRequest};
use detcd_client::api::v3lockpb::{LockRequest, UnlockRequest};
use futures_util::{StreamExt, stream};
use jepsen_like::history::{Event, LeaseResponse, Response, WatchLine, WatchRecord};
use scenarios::run::{Options, checker_options};
use tokio::time::{sleep, timeout};

use super::verdict;
use crate::run::{Record, simulate};
use crate::{FailureKind, Machine, Outcome, Simulation, page, script};

/// Uses each recorded service once. All rounds write the same value.
async fn round(machine: &Machine<()>, takes_a_lock: bool) -> Outcome {
    let (client, key) = (machine.client(), || "k".into());
    let create = WatchRequest::from(WatchCreateRequest::key(key()));
    let mut watch = client.watch().watch(stream::iter([create]).chain(stream::pending())).await?;
    watch.get_mut().message().await?;
    let grant = client.lease().lease_grant(rpc::LeaseGrantRequest { ttl: 2, id: 0 }).await?;
    let lease = grant.get_ref().id;
    let renewals = stream::iter([rpc::LeaseKeepAliveRequest { id: lease }]);
    client.lease().lease_keep_alive(renewals).await?.get_mut().message().await?;
    if takes_a_lock {
        let lock = client.lock().lock(LockRequest { name: "lock".into(), lease }).await?;
        client.lock().unlock(UnlockRequest { key: lock.into_inner().key }).await?;
    }
    let put = rpc::PutRequest { key: key(), value: "v".into(), lease, ..Default::default() };
    client.kv().put(put).await?;
    watch.get_mut().message().await?;
    client.kv().range(rpc::RangeRequest::key(key())).await?;
    client.kv().delete_range(rpc::DeleteRangeRequest::key(key())).await?;
    Ok(())
}

fn workers(name: &str, takes_a_lock: bool) -> Simulation<()> {
    let worker = move |machine: Machine<()>| async move {
        loop {
            _ = timeout(Duration::from_millis(700), round(&machine, takes_a_lock)).await;
            sleep(Duration::from_millis(100)).await;
        }
    };
    Simulation::new(name).duration(Duration::from_secs(6)).programs("worker", 2, worker)
}

fn run(simulation: Simulation<()>, options: Options) -> Record {
    let simulation = simulation.duration(Duration::from_secs(1));
    let script = script::parse("", &simulation.settings, 0).unwrap();
    simulate(Arc::new(simulation), script, 7, options)
}

/// Changes the first event for which `falsify` returns something, and returns the checker that notices it.
fn noticed_by(record: &Record, falsify: fn(&mut Event) -> Option<()>) -> Option<&'static str> {
    let mut history = record.cluster.history.clone();
    history.events.iter_mut().find_map(falsify).expect("the history has such an event");
    let options = checker_options(&record.script.cluster);
    verdict(&history, &options, record.is_complete).violation().map(|violation| violation.checker)
}

fn wrong_count(event: &mut Event) -> Option<()> {
    let Event::Ok { response: Response::Range(range), .. } = event else { return None };
    range.count += 1;
    Some(())
}

fn wrong_event(event: &mut Event) -> Option<()> {
    let Event::Watch(WatchLine { record: WatchRecord::Events { events, .. }, .. }) = event else {
        return None;
    };
    events[0].kv.version += 1;
    Some(())
}

fn wrong_ttl(event: &mut Event) -> Option<()> {
    let Event::Ok { response: Response::Lease(LeaseResponse::KeepAlive { ttl, .. }), .. } = event
    else {
        return None;
    };
    *ttl += 1;
    Some(())
}

#[test]
fn a_wrong_response_fails_the_test_and_its_page_states_the_rule() {
    let options = Options { falsified_from: Some(Duration::ZERO), ..Options::default() };
    let record = run(workers("falsified", false), options);
    let failure = page::report(&workers("falsified", false).settings, 7, record, Duration::ZERO);
    assert_eq!(failure.kind, FailureKind::Cluster, "{failure}");
    let page = std::fs::read_to_string(failure.page.unwrap()).unwrap();
    assert!(page.contains("A response matches the state at its revision."));
}

#[test]
fn wrong_reads_events_and_renewals_are_found() {
    for takes_a_lock in [false, true] {
        let record = run(workers("recorded", takes_a_lock), Options::default());
        assert!(record.problem.is_none(), "{:?}", record.problem);
        assert_eq!(record.is_complete, !takes_a_lock, "the lock service's writes are not recorded");
        assert_eq!(noticed_by(&record, wrong_count), Some("strict_serializability"));
        assert_eq!(noticed_by(&record, wrong_event), Some("watch"));
        if record.is_complete {
            assert_eq!(noticed_by(&record, wrong_ttl), Some("lease"));
        }
    }
}

#[test]
fn equal_writes_and_abandoned_calls_pass_under_random_faults() {
    workers("equal-writes", false).seeds(0..6).run();
    workers("abandoned-locks", true).seeds(0..6).run();
}
