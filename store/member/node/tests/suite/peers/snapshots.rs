//! Which snapshots a follower installs. The module docs of `storage/snapshot_format` describe the format.

use detcd_api::peer::*;
use detcd_machine::{MetaKey, Revision, Row};
use detcd_node::raft::codec::{encode_stored_membership, snapshot_meta_from_peer};
use detcd_node::raft::peers::REMOVED;
use futures_util::future::join;
use futures_util::{FutureExt, StreamExt, stream};
use prost::Message;
use tonic::Code;

use super::admission::expect_refusal;
use super::scripted_peer::{BLANK, STRANGER, ScriptedPeer, membership};
use super::simulate;
use crate::operator::*;

struct Snapshot {
    header: SnapshotHeader,
    /// The kind, key and value of the header, the applied index, three metadata values, two rows, and the end.
    frames: Vec<(u8, Vec<u8>, Vec<u8>)>,
}

/// These edits give a snapshot another cluster id, a wrong applied index and a wrong count of rows. The checksums stay
/// valid. The storage package tests the other invalid frames, in `invalid_snapshots.rs`.
const FLAWS_OF_FRAMES: [fn(&mut Snapshot); 3] =
    [|it| it.frames[0].2[4] ^= 1, |it| it.frames[1].2[16] ^= 1, |it| it.frames[7].2[0] += 1];
const FLAWS_OF_CHUNKS: [fn(&mut SnapshotChunk); 7] = [
    |it| set_data(it, [&it.data[..it.data.len() - 4], &[0; 4]].concat()),
    |it| set_data(it, it.data[..it.data.len() - 29].into()),
    |it| set_data(it, [&it.data[..], &[0]].concat()),
    |it| it.crc ^= 1,
    |it| it.offset = 1,
    |it| it.last = false,
    |it| it.header = None,
];

fn set_data(chunk: &mut SnapshotChunk, data: Vec<u8>) {
    (chunk.crc, chunk.data) = (crc32c::crc32c(&data), data.into());
}

impl Snapshot {
    /// A valid snapshot, ten entries after the peer's log.
    fn new(peer: &ScriptedPeer<'_>, revision: i64, voters: &[u64], removed: u64) -> Self {
        let id = LogId { index: peer.last.get().index + 10, ..peer.last.get() };
        let (last_log_id, membership) = (Some(id), Some(membership(&[voters], voters)));
        let meta =
            SnapshotMeta { last_log_id, membership_log_id: last_log_id, membership, id: "".into() };
        let mut applied = [id.term, 0, id.index].map(u64::to_le_bytes).concat();
        let stored = snapshot_meta_from_peer(meta.clone()).unwrap().last_membership;
        applied.extend(encode_stored_membership(&stored));
        let row = |sub| {
            let key = Revision { main: revision, sub }.to_bytes().into();
            (3, key, Row::Tombstone { key: sub.to_string().into() }.encode())
        };
        let ScriptedPeer { cluster_id, recipient, vote, .. } = *peer;
        let frames = vec![
            (0, b"detcd snapshot".into(), [&[1, 0, 0, 0], &cluster_id.to_le_bytes()[..]].concat()),
            (1, Vec::new(), applied),
            (2, MetaKey::Revision.encode(), revision.to_le_bytes().into()),
            (2, MetaKey::RemovedMember(removed).encode(), Vec::new()),
            // Only a compaction explains that the member's rows are missing.
            (2, MetaKey::Compacted.encode(), (revision - 1).to_le_bytes().into()),
            row(0),
            row(1),
            (4, Vec::new(), [&[2, 3].map(u64::to_le_bytes).concat()[..], &[0; 4]].concat()),
        ];
        let header = SnapshotHeader { vote: Some(vote), meta: Some(meta), cluster_id, recipient };
        Self { header, frames }
    }

    fn into_chunk(self) -> SnapshotChunk {
        let mut data = Vec::new();
        for (kind, key, value) in self.frames {
            let lengths = [key.len(), value.len()].map(|it| (it as u32).to_le_bytes()).concat();
            data.extend([vec![kind], lengths, key, value].concat());
        }
        data.truncate(data.len() - 4);
        data.extend(crc32c::crc32c(&data).to_le_bytes());
        let (header, crc) = (Some(self.header), crc32c::crc32c(&data));
        SnapshotChunk { header, offset: 0, crc, data: data.into(), last: true }
    }
}

#[test]
fn a_follower_installs_only_a_flawless_snapshot_and_obeys_its_removals() {
    simulate(0..1, async |op, _| {
        let peer = ScriptedPeer::replacing_leader(op).await;
        let ids = [1, 2, 3].map(|member| op.id(member));
        let valid = || Snapshot::new(&peer, 9, &ids[..2], ids[2]);
        let send = async |chunk: SnapshotChunk| peer.call::<()>("Snapshot", chunk).await;
        for (case, flaw) in FLAWS_OF_FRAMES.into_iter().enumerate() {
            let mut snapshot = valid();
            flaw(&mut snapshot);
            assert!(send(snapshot.into_chunk()).await.is_err(), "flaw {case} of frames");
        }
        for (case, flaw) in FLAWS_OF_CHUNKS.into_iter().enumerate() {
            let mut chunk = valid().into_chunk();
            flaw(&mut chunk);
            assert!(send(chunk).await.is_err(), "flaw {case} of chunks");
        }
        assert_eq!(op.state(2).snapshots_installed, 0);
        send(valid().into_chunk()).await.unwrap();
        wait(1_500).await;
        expect_refusal(&ScriptedPeer::new(op, 2, ids[2]), Some(REMOVED)).await;

        peer.last.update(|id| LogId { index: id.index + 10, ..id });
        let older = send(Snapshot::new(&peer, 8, &ids[..2], ids[2]).into_chunk()).await;
        assert!(older.unwrap_err().message().contains("contradicts applied revisions"));
        assert_eq!(op.state(2).revision, 9);
        send(Snapshot::new(&peer, 20, &ids[..1], ids[1]).into_chunk()).await.unwrap();
        assert!(within(1_500, || op.state(2).is_removed()).await);
    });
}

#[test]
fn a_snapshot_is_refused_if_it_contradicts_an_entry_that_was_committed_during_the_transfer() {
    simulate(0..1, async |op, _| {
        let mut leader = ScriptedPeer::replacing_leader(op).await;
        let (mut sender, ids) = (leader.clone(), [op.id(2), STRANGER]);
        leader.vote.term += 1;
        sender.vote = Vote { term: leader.vote.term + 1, node_id: STRANGER, committed: true };
        let first = Snapshot::new(&sender, 9, &ids, op.id(3)).into_chunk();
        let end =
            SnapshotChunk { offset: first.data.len() as u64, last: true, ..Default::default() };
        let chunks = stream::iter([SnapshotChunk { last: false, ..first }])
            .chain(stream::once(wait(300).map(|()| end)))
            .map(|chunk| chunk.encode_to_vec());
        let committing = wait(100).then(|()| leader.append(BLANK)).then(|()| leader.commit());
        let (answer, ()) = join(sender.stream::<()>("Snapshot", chunks), committing).await;
        assert_eq!(answer.unwrap_err().code(), Code::InvalidArgument);
    });
}
