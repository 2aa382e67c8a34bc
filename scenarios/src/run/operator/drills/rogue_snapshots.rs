//! Builds snapshot streams whose checksums are valid, but whose content is not.
//!
//! The module docs of `storage/snapshot_format` describe the format.

use detcd_api::peer::*;
use detcd_machine::{MetaKey, Revision, Row};

/// The kinds of frames.
const HEADER: u8 = 0;
const LAST_APPLIED: u8 = 1;
pub(super) const META: u8 = 2;
const ROW: u8 = 3;
const END: u8 = 4;

/// The frames before the last one, each with its kind, key and value.
type Frames = Vec<(u8, Vec<u8>, Vec<u8>)>;

/// A snapshot of one chunk.
pub(super) struct Snapshot {
    pub(super) header: SnapshotHeader,
    pub(super) frames: Frames,
    /// The key of the last frame, and its counts of rows and of metadata values.
    pub(super) end: (Vec<u8>, [u64; 2]),
    /// Changes the chunk after the stream's checksum is computed.
    finish: fn(&mut SnapshotChunk),
}

pub(super) type Flaw = fn(&mut Snapshot);

pub(super) const FLAWS: [(&str, Flaw); 26] = [
    ("no header", |it| _ = it.frames.remove(0)),
    ("another magic number", |it| it.frames[0].1[0] ^= 1),
    ("a newer format", |it| it.frames[0].2[0] = 3),
    ("another cluster's id", |it| it.frames[0].2[4] ^= 1),
    ("no applied index", |it| _ = it.frames.remove(1)),
    ("a short applied index", |it| it.frames[1].2.truncate(20)),
    ("another applied index", |it| it.frames[1].2[16] ^= 1),
    ("metadata after a row", |it| it.frames.swap(2, 3)),
    ("an unknown metadata key", |it| it.frames[2].1 = vec![99]),
    ("rows out of order", |it| it.frames.swap(3, 4)),
    ("a repeated row", |it| it.frames[4] = it.frames[3].clone()),
    ("a negative revision", |it| it.frames[3].1[8] = 0xff),
    ("a short revision", |it| it.frames[3].1.truncate(15)),
    ("a row of an unknown kind", |it| it.frames[3].2[0] = 9),
    ("a frame of an unknown kind", |it| it.frames.push((9, Vec::new(), Vec::new()))),
    ("a wrong count of rows", |it| it.end.1[0] += 1),
    ("a wrong count of metadata", |it| it.end.1[1] += 1),
    ("a key in the last frame", |it| it.end.0.push(0)),
    ("a short last frame", |it| it.frames.push((END, Vec::new(), vec![0; 8]))),
    ("a long last frame", |it| it.frames.push((END, Vec::new(), vec![0; 21]))),
    ("a wrong checksum", |it| {
        it.finish = |it| edit(it, |data| data.splice(data.len() - 4.., [0; 4]).for_each(drop))
    }),
    ("no last frame", |it| it.finish = |it| edit(it, |data| data.truncate(data.len() - 29))),
    ("bytes after the last frame", |it| it.finish = |it| edit(it, |data| data.push(0))),
    ("a garbled chunk", |it| it.finish = |it| it.crc ^= 1),
    ("a chunk at another offset", |it| it.finish = |it| it.offset = 1),
    ("no last chunk", |it| it.finish = |it| it.last = false),
];

fn edit(chunk: &mut SnapshotChunk, change: fn(&mut Vec<u8>)) {
    let mut data = chunk.data.to_vec();
    change(&mut data);
    (chunk.crc, chunk.data) = (crc32c::crc32c(&data), data.into());
}

impl Snapshot {
    /// A valid snapshot that ends at `id`. A follower that has committed that entry accepts the snapshot without
    /// installing it.
    pub(super) fn new(header: SnapshotHeader, id: LogId) -> Self {
        let id = LogId { node_id: 0, ..id };
        let meta = Some(SnapshotMeta { last_log_id: Some(id), ..Default::default() });
        let owner = [&1_u32.to_le_bytes()[..], &header.cluster_id.to_le_bytes()].concat();
        let row = |main| {
            let key = Revision { main, sub: 0 }.to_bytes().into();
            (ROW, key, Row::Tombstone { key: main.to_string().into() }.encode())
        };
        let frames = vec![
            (HEADER, b"detcd snapshot".into(), owner),
            (LAST_APPLIED, Vec::new(), [id.term, 0, id.index].map(u64::to_le_bytes).concat()),
            (META, MetaKey::Revision.encode(), 3_i64.to_le_bytes().into()),
            row(2),
            row(3),
        ];
        let header = SnapshotHeader { meta, ..header };
        Self { header, frames, end: (Vec::new(), [2, 1]), finish: |_| {} }
    }

    pub(super) fn into_chunk(mut self) -> SnapshotChunk {
        let (key, counts) = self.end;
        self.frames.push((
            END,
            key,
            [&counts.map(u64::to_le_bytes).concat()[..], &[0; 4]].concat(),
        ));
        let mut data = Vec::new();
        for (kind, key, value) in self.frames {
            let lengths = [key.len(), value.len()].map(|it| (it as u32).to_le_bytes()).concat();
            data.extend([vec![kind], lengths, key, value].concat());
        }
        data.truncate(data.len() - 4);
        data.extend(crc32c::crc32c(&data).to_le_bytes());
        let (header, crc) = (Some(self.header), crc32c::crc32c(&data));
        let mut chunk = SnapshotChunk { header, offset: 0, crc, data: data.into(), last: true };
        (self.finish)(&mut chunk);
        chunk
    }
}
