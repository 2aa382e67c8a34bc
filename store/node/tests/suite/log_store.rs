//! The log after a received snapshot.

use std::sync::Arc;

use bytes::Bytes;
use detcd_raft::codec::log_id;
use detcd_raft::log_store::LogStore;
use detcd_raft::observer::NoObserver;
use detcd_wal::{Entry, Identity, Log, Options, Position};
use openraft::storage::RaftLogStorage;
use sim::{SimRuntime, World, run};

fn at(term: u64, index: u64) -> Position {
    Position { term, node: 0, index }
}

#[test]
fn a_snapshot_replaces_a_shorter_log_that_ends_in_a_later_term() {
    run(1, || async {
        let host = World::default().host("member", "10.0.0.1");
        let disk = Arc::new(host.disk().mount());
        let installing = host.spawn(async move {
            let identity = Identity { cluster_id: 1, member_id: 1 };
            let (log, recovered) =
                Log::<SimRuntime>::open(disk, identity, Options::default()).await.unwrap();
            let entries =
                [at(1, 0), at(3, 1)].map(|position| Entry { position, payload: Bytes::new() });
            log.append(entries.into(), drop);
            let mut store = LogStore::new(log.clone(), &recovered, Arc::new(NoObserver)).unwrap();
            store.purge(log_id(at(2, 100))).await.unwrap();
            (log.purged(), log.last())
        });
        assert_eq!(installing.await.unwrap(), (Some(at(2, 100)), Some(at(2, 100))));
    });
}
