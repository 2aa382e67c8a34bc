//! Tests files of older and newer formats.

use std::io;
use std::sync::Arc;

use detcd_machine::{MetaKey, Row};
use detcd_storage::{Error, Format};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use redb::backends::InMemoryBackend;
use redb::{Database, ReadableTable, StorageBackend, Table, TableDefinition, WriteTransaction};

use super::model::{Step, history};
use super::world::{Files, disk_with, files_of, member_with, open};

const FILE: &str = "state.redb";
const ABOUT: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("about");
const HISTORY: TableDefinition<'_, &[u8; 16], &[u8]> = TableDefinition::new("history");
const META: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("meta");
const FORMAT: &str = "format";
const SUM: &str = "sum";

/// An in-memory file that keeps its data when its database is closed.
#[derive(Debug, Clone)]
struct Memory(Arc<InMemoryBackend>);

impl StorageBackend for Memory {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write(offset, data)
    }
}

/// Returns a copy of the file in which `change` has edited the `about` table.
fn changed(file: &[u8], change: impl FnOnce(&mut Table<'_, &str, &[u8]>)) -> Vec<u8> {
    written(file, |write| change(&mut write.open_table(ABOUT).unwrap()))
}

fn written(file: &[u8], change: impl FnOnce(&WriteTransaction)) -> Vec<u8> {
    let memory = Memory(Arc::new(InMemoryBackend::new()));
    memory.set_len(file.len() as u64).unwrap();
    memory.write(0, file).unwrap();
    let database = Database::builder().create_with_backend(memory.clone()).unwrap();
    let write = database.begin_write().unwrap();
    change(&write);
    write.commit().unwrap();
    drop(database);
    let mut changed = vec![0; usize::try_from(memory.len().unwrap()).unwrap()];
    memory.read(0, &mut changed).unwrap();
    changed
}

/// A stored value begins with a checksum of its key and its content.
fn sealed(key: &[u8], value: &[u8]) -> Vec<u8> {
    [&crc32c::crc32c(&[key, value].concat()).to_le_bytes(), value].concat()
}

fn set_format(about: &mut Table<'_, &str, &[u8]>, format: u32) {
    about.insert(FORMAT, &*sealed(FORMAT.as_bytes(), &format.to_le_bytes())).unwrap();
}

fn as_first(file: &[u8]) -> Vec<u8> {
    changed(file, |about| {
        set_format(about, 1);
        about.remove(SUM).unwrap().expect("a new file has a checksum");
    })
}

/// The format number, and whether there is a checksum of the whole state.
fn format_of(file: &[u8]) -> (u32, bool) {
    let mut found = (0, false);
    changed(file, |about| {
        let format = about.get(FORMAT).unwrap().unwrap();
        found.0 = u32::from_le_bytes(format.value()[4..].try_into().unwrap());
        found.1 = about.get(SUM).unwrap().is_some();
    });
    found
}

async fn in_format_1(steps: &[Step]) -> Files {
    let disk = TestDisk::new();
    let member = member_with(&disk, steps).await;
    member.storage.set_format(Format::Redb).await.unwrap();
    member.storage.stop().await;
    assert_eq!(disk.names(), [FILE]);
    files_of(&disk)
}

#[tokio::test]
async fn both_versions_of_the_redb_tables_stay_complete_until_the_format_is_raised() {
    let history = history(&mut Rng(70), 40);
    let file = &in_format_1(&history[..20]).await[FILE];
    for (file, version) in [(as_first(file), (1, false)), (file.clone(), (2, true))] {
        let disk = disk_with(&[(FILE.into(), file)].into());
        let member = open(&disk).await.unwrap();
        member.assert_recovered(&history[19]).await;
        member.commit(&history[20..]).await;
        assert_eq!(format_of(&disk.bytes(FILE)), version);
        let alone = disk_with(&[(FILE.into(), disk.bytes(FILE))].into());
        open(&alone).await.unwrap().assert_recovered(&history[39]).await;

        member.storage.set_format(Format::Segments).await.unwrap();
        let member = open(&disk.lose_power(&mut Rng(1))).await.unwrap();
        assert_eq!(member.storage.format(), Format::Segments);
        member.assert_recovered(&history[39]).await;
    }
}

async fn convert_both_ways(disk: &TestDisk) -> Result<(), Error> {
    let storage = open(disk).await?.storage;
    let converted = async {
        storage.set_format(Format::Segments).await?;
        storage.set_format(Format::Redb).await
    };
    let converted = converted.await;
    storage.stop().await;
    converted
}

#[tokio::test]
async fn a_power_loss_or_a_full_disk_at_any_point_of_a_conversion_loses_nothing() {
    let history = history(&mut Rng(71), 60);
    let files = in_format_1(&history).await;
    let disk = disk_with(&files);
    convert_both_ways(&disk).await.unwrap();
    for operation in 0..disk.operations() {
        let disk = disk_with(&files);
        disk.lose_power_at(operation);
        _ = convert_both_ways(&disk).await;
        let member = open(&disk.lose_power(&mut Rng(operation))).await.unwrap();
        member.assert_recovered(&history[59]).await;
    }
    let mut refused = 0;
    for room in (0..12_000).step_by(200) {
        let disk = disk_with(&files);
        disk.leave_room(Some(room));
        let member = open(&disk).await.unwrap();
        member.assert_recovered(&history[59]).await;
        member.storage.stop().await;
        let result = convert_both_ways(&disk).await;
        assert!(matches!(result, Ok(()) | Err(Error::Full { .. })), "{room} bytes: {result:?}");
        refused += usize::from(result.is_err());
        disk.leave_room(None);
        open(&disk).await.unwrap().assert_recovered(&history[59]).await;
    }
    assert!((20..60).contains(&refused), "{refused} of 60 were refused");
}

#[tokio::test]
async fn a_member_without_room_for_segments_commits_to_format_1_until_it_restarts() {
    let history = history(&mut Rng(73), 60);
    let disk = disk_with(&in_format_1(&history[..30]).await);
    disk.leave_room(Some(0));
    let member = open(&disk).await.unwrap();
    disk.leave_room(None);
    member.commit(&history[30..]).await;
    let raised = member.storage.set_format(Format::Segments).await;
    assert!(matches!(raised, Err(Error::Full { .. })), "{raised:?}");
    assert_eq!(disk.names(), [FILE]);

    let member = open(&disk.lose_power(&mut Rng(1))).await.unwrap();
    member.assert_recovered(&history[59]).await;
    member.storage.set_format(Format::Segments).await.unwrap();
}

#[tokio::test]
async fn a_format_that_is_not_known_yet_is_refused() {
    let redb = &in_format_1(&history(&mut Rng(72), 1)).await[FILE];
    let mut manifest = [&b"detcd-db\x03"[..], &[0; 31]].concat();
    manifest.extend(crc32c::crc32c(&manifest).to_le_bytes());
    for file in [changed(redb, |about| set_format(about, 3)), manifest] {
        let refused = open(&disk_with(&[(FILE.into(), file)].into())).await.err();
        assert!(matches!(refused, Some(Error::NewerFormat { found: 3, .. })), "{refused:?}");
    }
}

/// Earlier releases add up the checksums of all values, each mixed by splitmix64.
#[tokio::test]
async fn the_checksum_of_the_whole_state_is_that_of_earlier_releases() {
    let history = history(&mut Rng(74), 10);
    let model = &history[9].after;
    let rows = model.rows.iter().map(|(at, row)| [&at.to_bytes()[..], &row.encode()].concat());
    let meta = model.meta.iter().map(|(key, value)| [&key.encode()[..], value].concat());
    let mixed = rows.chain(meta).map(|it| Rng(crc32c::crc32c(&it).into()).next_u64());
    let sum = mixed.fold(0, u64::wrapping_add).to_le_bytes();
    changed(&in_format_1(&history).await[FILE], |about| {
        assert_eq!(about.get(SUM).unwrap().unwrap().value()[4..], sum);
    });
}

#[tokio::test]
async fn invalid_or_stale_redb_tables_are_refused() {
    let history = history(&mut Rng(75), 10);
    let summed = &in_format_1(&history).await[FILE];
    let (plain, key) = (&as_first(summed), history[9].after.rows.keys().last().unwrap().to_bytes());
    let row = |file, key: [u8; 16], value: &[u8]| {
        written(file, |it| drop(it.open_table(HISTORY).unwrap().insert(&key, value).unwrap()))
    };
    let meta = |key: &[u8], value: &[u8]| {
        written(plain, |it| drop(it.open_table(META).unwrap().insert(key, value).unwrap()))
    };
    let mark = |value: &[u8]| changed(plain, |it| drop(it.insert("mark", value).unwrap()));
    let deletion = Row::Tombstone { key: "other".into() }.encode();
    let negative = [99, -1].map(i64::to_be_bytes).concat().try_into().unwrap();
    for (case, file) in [
        ("a garbled row", row(plain, key, &sealed(b"another key", &deletion))),
        ("a row of an unknown kind", row(plain, key, &sealed(&key, &[3]))),
        ("a negative revision", row(plain, negative, &sealed(&negative, &deletion))),
        ("garbled metadata", meta(&MetaKey::Digest.encode(), &[0; 12])),
        ("an unknown metadata key", meta(&[99], &sealed(&[99], &[]))),
        ("a garbled applied index", mark(&[0; 28])),
        ("a short applied index", mark(&sealed(b"mark", &[0; 20]))),
        ("no size", changed(plain, |it| drop(it.remove("stored")))),
        // Only the checksum of the whole state reveals these.
        ("a stale row", row(summed, key, &sealed(&key, &deletion))),
        ("a lost row", written(summed, |it| drop(it.open_table(HISTORY).unwrap().pop_last()))),
        ("lost metadata", written(summed, |it| drop(it.open_table(META).unwrap().pop_last()))),
    ] {
        let refused = open(&disk_with(&[(FILE.into(), file)].into())).await.err();
        assert!(matches!(refused, Some(Error::Damaged { .. })), "{case} gives {refused:?}");
    }
}
