//! The log as openraft sees it.

use std::sync::Arc;

use detcd_raft::Entry;
use detcd_raft::codec::{entry_to_wal, log_id};
use detcd_raft::log_store::LogStore;
use detcd_raft::observer::NoObserver;
use detcd_wal::{Identity, Log, Options, Position};
use futures_util::TryStreamExt;
use openraft::entry::RaftEntry;
use openraft::storage::RaftLogStorage;
use openraft::{EntryPayload, RaftLogReader};
use send_wrapper::SendWrapper;
use sim::{SimRuntime, World, run};

fn at(term: u64, index: u64) -> Position {
    Position { term, node: 0, index }
}

/// Runs `test` on a log with the entries 0 and 1, of the terms 1 and 3.
fn with_log(test: impl AsyncFnOnce(Log<SimRuntime>, LogStore<SimRuntime>) + Send + 'static) {
    run(1, || async {
        let host = World::default().host("member", "10.0.0.1");
        let disk = Arc::new(host.disk().mount());
        let testing = host.spawn(SendWrapper::new(async move {
            let identity = Identity { cluster_id: 1, member_id: 1 };
            let (log, recovered) =
                Log::<SimRuntime>::open(disk, identity, Options::default()).await.unwrap();
            let blank = |position| Entry::<SimRuntime>::new(log_id(position), EntryPayload::Blank);
            let entries = [at(1, 0), at(3, 1)].map(|it| entry_to_wal::<SimRuntime>(&blank(it)));
            log.append(entries.into(), drop);
            let store = LogStore::new(log.clone(), &recovered, Arc::new(NoObserver)).unwrap();
            test(log, store).await;
        }));
        testing.await.unwrap();
    });
}

#[test]
fn a_snapshot_replaces_a_shorter_log_that_ends_in_a_later_term() {
    with_log(async |log, mut store| {
        store.purge(log_id(at(2, 100))).await.unwrap();
        assert_eq!((log.purged(), log.last()), (Some(at(2, 100)), Some(at(2, 100))));
    });
}

#[test]
fn the_state_machine_gets_all_committed_entries_or_an_error() {
    for (range, due) in [(0..2, Some(2)), (1..2, Some(1)), (1..3, None), (2..4, None)] {
        with_log(async move |_, mut store| {
            let entries = store.entries_stream(range).await.try_collect::<Vec<_>>().await;
            assert_eq!(entries.ok().map(|it| it.len()), due);
        });
    }
}
