//! Models a snapshot of etcd 3.5.0 to 3.5.2, whose applied index is one entry ahead of its data.

use detcd_api::etcdserverpb::*;
use detcd_api::raftpb::Entry;

use super::Takeover;
use super::calls::{accepted, download_snapshot};
use super::etcd_log::entry;
use super::tail::Tail;
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::workload::Connection;

/// More revisions than a live takeover samples.
const MANY_REVISIONS: usize = 210;
const KEY: &str = "lock";

/// The entry before the tail.
pub(super) struct MissingEntry {
    pub(super) entry: Entry,
    database: Vec<u8>,
}

impl MissingEntry {
    /// etcd's file after its next commit, which includes the entry.
    pub(super) fn database(&self, applied: u64) -> Vec<u8> {
        let (mut file, name) = (self.database.clone(), b"consistent_index");
        let at =
            file.windows(name.len()).position(|it| it == name).expect("a snapshot has an index");
        file[at + name.len()..][..8].copy_from_slice(&applied.to_be_bytes());
        file
    }
}

impl Takeover {
    pub(super) async fn begin_with_missing_entry(
        &mut self,
        member: usize,
        connection: &Connection,
    ) -> Checked<Tail> {
        let is_contended = self.dice.percent(40);
        let entry = match is_contended {
            true => Some(self.transact(member, create("winner")).await?),
            false if self.dice.percent(40) => self.compact_all(member).await?,
            false => self.execute(connection).await?,
        };
        let database = download_snapshot(&self.connect(member).await?).await?;
        let mut tail = self.empty_tail(member).await?;
        tail.missing = Some(MissingEntry { entry: entry.unwrap_or_default(), database });
        if is_contended {
            // Without the winner, the loser succeeds. After the puts, only the history shows that.
            for txn in [vec![create("loser")], vec![put(""); MANY_REVISIONS]].concat() {
                tail.entries.push(self.transact(member, txn).await?);
                tail.keys.push(self.all_keys(member).await?);
            }
            tail.states = vec![self.state(member).await?; tail.keys.len()];
            tail.settled = tail.entries.len();
        }
        Ok(tail)
    }

    /// Requires that the history lacks the refused write, which would have got `revision`.
    pub(super) async fn require_no_loser(&self, member: usize, revision: i64) -> Checked {
        let view = self.members.cluster.look(member, 0).ok_or(Trouble::Unsuitable)?;
        if revision < view.compact_revision {
            return Ok(());
        }
        let request = RangeRequest { revision, ..RangeRequest::key(KEY) };
        let mut kv = self.connect(member).await?.kv();
        let found = accepted("a read of the past", kv.range(request)).await?;
        require(found.kvs.iter().all(|kv| kv.value != "loser"), || {
            format!("member {member} has a write that etcd has refused")
        })
    }

    async fn transact(&self, member: usize, txn: TxnRequest) -> Checked<Entry> {
        accepted("a transaction", self.connect(member).await?.kv().txn(txn.clone())).await?;
        Ok(entry(&InternalRaftRequest { txn: Some(txn), ..Default::default() }))
    }

    async fn compact_all(&self, member: usize) -> Checked<Option<Entry>> {
        let view = self.members.cluster.look(member, 0).ok_or(Trouble::Unsuitable)?;
        if view.compact_revision >= view.revision {
            return Ok(None);
        }
        let request = CompactionRequest { revision: view.revision, physical: false };
        accepted("a compaction", self.connect(member).await?.kv().compact(request)).await?;
        Ok(Some(entry(&InternalRaftRequest { compaction: Some(request), ..Default::default() })))
    }
}

fn put(value: &'static str) -> TxnRequest {
    TxnRequest { success: vec![PutRequest::new(KEY, value).into()], ..Default::default() }
}

fn create(value: &'static str) -> TxnRequest {
    TxnRequest { compare: vec![Compare::created_at(KEY, 0)], ..put(value) }
}
