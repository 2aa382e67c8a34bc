//! Damages the files of members, and checks what their repairs leave.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb::KeyValue;
use detcd_machine::{Revision, Row};
use detcd_node::config::Config;
use detcd_node::runtime::Disk;
use detcd_node::storage::{self, ChunkSize, STATE_FILE, StateBuilder, Storage};
use detcd_node::wal;
use openraft_rt::{AsyncRuntime, Watch};
use sim::{ClusterConfig, SimRuntime};

use crate::operator::*;

type Files = BTreeMap<String, Vec<u8>>;

/// Self-repair is on, every read reaches the disk, and the seed chooses the sizes of chunks.
pub(crate) fn repairing(seed: u64, members: usize, edit: fn(&mut Config)) -> ClusterConfig {
    settings(members, |it| {
        (it.self_repair, it.wal_segment_bytes, it.sizes.row_cache_bytes) = (true, 8 << 10, 0);
        if seed % 2 == 1 {
            (it.sizes.chunk_rows, it.sizes.chunk_bytes) = (4, 2 << 10);
            it.sizes.unsynced_bytes = 1 << 10;
        }
        edit(it);
    })
}

impl Operator {
    /// Writes and overwrites keys. Returns the last revision.
    pub(crate) async fn write_history(&self, compacts: bool) -> i64 {
        let (api, mut revision) = (self.ready().await, 0);
        for _ in 0..15 + below(15) {
            revision = put(&api, &format!("key-{}", below(16)), pick(&[0, 40, 300, 2_500])).await;
            wait(pick(&[0, 0, 0, 30])).await;
        }
        if compacts {
            compact(&api, revision - 1 - below(10) as i64).await;
        }
        wait(2 * COMMIT_MS).await;
        revision
    }

    pub(crate) async fn keys(&self, member: usize) -> Vec<KeyValue> {
        let request = RangeRequest { serializable: true, ..RangeRequest::all() };
        self.api(member).await.kv().range(request).await.unwrap().into_inner().kvs
    }

    /// All members must have these keys, and the same history.
    pub(crate) async fn assert_keys(&self, expected: &[KeyValue]) {
        let mut hashes = Vec::new();
        for member in self.members() {
            self.await_service(member).await;
            let hash = self.api(member).await.maintenance().hash_kv(HashKvRequest::default()).await;
            hashes.push(hash.unwrap().into_inner().hash);
            assert!(self.keys(member).await == expected, "member {member} has other keys");
        }
        assert!(hashes.iter().all(|it| *it == hashes[0]), "{hashes:?}");
    }

    pub(crate) fn has_set_aside(&self, member: usize) -> bool {
        let names = self.disk(member).names();
        names.iter().any(|name| name.contains(".damaged-") || name.contains(".diverged-"))
    }

    /// Restarts the member whenever it stops, as the daemon does, until it has replaced its files.
    pub(crate) async fn await_replacement(&self, member: usize) {
        let is_replaced = || {
            self.restart(member);
            self.has_set_aside(member)
        };
        assert!(within(REACTION_MS, is_replaced).await, "member {member} sets no files aside");
        self.await_service(member).await;
    }

    /// Restarts the member on unusable files, and returns their names.
    pub(crate) fn ruin(&self, member: usize) -> Vec<String> {
        let mut files = self.files(member);
        let log = files.keys().find(|name| wal::is_segment(name)).unwrap().clone();
        let mut flip = |name: &str| files.get_mut(name).unwrap()[20] ^= 1;
        match below(6) {
            0 => flip(&log),
            1 => flip(STATE_FILE),
            2 => [&log, STATE_FILE].into_iter().for_each(flip),
            3 => files.retain(|name, _| !name.ends_with(".seg")),
            4 => files.retain(|name, _| name != STATE_FILE),
            _ => files.clear(),
        }
        self.restart_with_files(member, &files);
        files.into_keys().collect()
    }

    pub(crate) fn files(&self, member: usize) -> Files {
        let disk = self.disk(member);
        let read = |name: String| (name.clone(), disk.current_bytes(&name).unwrap());
        disk.names().into_iter().map(read).collect()
    }

    pub(crate) fn restart_with_files(&self, member: usize, files: &Files) {
        self.lose_disk(member);
        let mount = self.disk(member).mount();
        for (name, bytes) in files {
            let file = mount.open(name, true).unwrap();
            file.write_at(0, bytes).and_then(|()| file.sync()).unwrap();
        }
        mount.sync_dir().unwrap();
        self.restart(member);
    }

    /// Kills the member, and opens its database.
    pub(crate) async fn open_database(&self, member: usize) -> Storage<SimRuntime> {
        self.kill(member);
        let disk = Arc::new(self.disk(member).mount());
        let owner = Storage::<SimRuntime>::identify(disk.clone()).await.unwrap();
        let (_, durable) = <SimRuntime as AsyncRuntime>::Watch::channel(None);
        Storage::open(disk, owner, storage::Options::default(), durable).await.unwrap().0
    }

    /// Restarts the member with the value "wrong" at this revision, under valid checksums.
    pub(crate) async fn falsify(&self, member: usize, revision: i64) {
        let database = self.open_database(member).await;
        let mut pinned = database.pinned::<Vec<(Revision, Row)>>().await.unwrap();
        let all = ChunkSize { rows: usize::MAX, bytes: usize::MAX };
        let mut rows = pinned.rows(all).await.unwrap().unwrap();
        database.stop().await;
        let Some((_, Row::Value(kv))) = rows.iter_mut().find(|(at, _)| at.main == revision) else {
            panic!("member {member} has not stored revision {revision}");
        };
        Arc::make_mut(kv).value = "wrong".into();
        let disk = Arc::new(self.disk(member).mount());
        let owner = Storage::<SimRuntime>::identify(disk.clone()).await.unwrap();
        for name in disk.list().unwrap().iter().filter(|name| storage::owns(name)) {
            disk.remove(name).unwrap();
        }
        let mut builder = StateBuilder::new(&*disk, owner).unwrap();
        builder.meta(pinned.meta().iter().cloned());
        rows.iter().for_each(|(at, row)| builder.row(*at, row.into()).unwrap());
        builder.finish(pinned.last_applied()).unwrap();
        self.disk(member).kill();
        self.allow_failure(member);
        self.restart(member);
    }
}
