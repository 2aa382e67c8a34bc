//! Tests snapshots whose checksums are valid, but whose content is not. `snapshot_format` describes the frames.

use detcd_machine::{MetaKey, Revision, Row};
use detcd_storage::{Error, SnapshotError};
use detcd_testing::disk::TestDisk;

use super::install::install;
use super::model::Model;
use super::world::{IDENTITY, open};

/// Each frame has a kind, a key and a value.
type Frames = Vec<(u8, Vec<u8>, Vec<u8>)>;
type Flaw = (&'static str, fn(&mut Frames));

const FLAWS: &[Flaw] = &[
    ("no header", |it| _ = it.remove(0)),
    ("another magic number", |it| it[0].1[0] ^= 1),
    ("a newer format", |it| it[0].2[0] = 3),
    ("another cluster's id", |it| it[0].2[4] ^= 1),
    ("no applied index", |it| _ = it.remove(1)),
    ("a short applied index", |it| it[1].2.truncate(20)),
    ("metadata after a row", |it| it.swap(2, 3)),
    ("an unknown metadata key", |it| it[2].1 = vec![99]),
    ("rows out of order", |it| it.swap(3, 4)),
    ("a repeated row", |it| it[4] = it[3].clone()),
    ("a negative revision", |it| it[3].1[8] = 0xff),
    ("a short revision", |it| it[3].1.truncate(15)),
    ("a row of an unknown kind", |it| it[3].2[0] = 9),
    ("a frame of an unknown kind", |it| it.insert(5, (9, Vec::new(), Vec::new()))),
    ("a wrong count of rows", |it| it[5].2[0] += 1),
    ("a wrong count of metadata", |it| it[5].2[8] += 1),
    ("a key in the last frame", |it| it[5].1.push(0)),
    ("a short last frame", |it| it[5].2.truncate(8)),
    ("a long last frame", |it| it[5].2.push(0)),
    ("no last frame", |it| _ = it.pop()),
];

/// A snapshot of version 1, as earlier releases send it.
fn snapshot(flaw: fn(&mut Frames)) -> Vec<u8> {
    let owner = [&1_u32.to_le_bytes()[..], &IDENTITY.cluster_id.to_le_bytes()].concat();
    let row = |main| {
        let key = Revision { main, sub: 0 }.to_bytes().into();
        (3, key, Row::Tombstone { key: main.to_string().into() }.encode())
    };
    let mut frames = vec![
        (0, b"detcd snapshot".into(), owner),
        (1, Vec::new(), [1, 0, 5].map(u64::to_le_bytes).concat()),
        (2, MetaKey::Revision.encode(), 3_i64.to_le_bytes().into()),
        row(2),
        row(3),
        (4, Vec::new(), [&[2, 1].map(u64::to_le_bytes).concat()[..], &[0; 4]].concat()),
    ];
    flaw(&mut frames);
    let mut stream = Vec::new();
    for (kind, key, value) in frames {
        let lengths = [key.len(), value.len()].map(|it| (it as u32).to_le_bytes()).concat();
        stream.extend([vec![kind], lengths, key, value].concat());
    }
    stream.truncate(stream.len() - 4);
    stream.extend(crc32c::crc32c(&stream).to_le_bytes());
    stream
}

#[tokio::test]
async fn an_invalid_snapshot_is_refused_and_changes_nothing() {
    let member = open(&TestDisk::new()).await.unwrap();
    for (case, flaw) in FLAWS {
        let result = install(&member.storage, vec![snapshot(*flaw).into()]).await;
        assert!(matches!(result, Err(Error::Snapshot(_))), "{case} gives {result:?}");
        assert_eq!(Model::of(&member.storage).await, Model::default(), "{case}");
    }
    install(&member.storage, vec![snapshot(|_| {}).into()]).await.unwrap();
    assert_eq!(Model::of(&member.storage).await.rows.len(), 2);
}

#[tokio::test]
async fn a_huge_frame_is_refused_before_its_content_arrives() {
    let member = open(&TestDisk::new()).await.unwrap();
    let mut writer = member.storage.install().await.unwrap();
    let result = writer.write(vec![0, 0, 0, 0, 64, 0, 0, 0, 64].into()).await;
    assert!(matches!(result, Err(Error::Snapshot(SnapshotError::TooLong { .. }))), "{result:?}");
}
