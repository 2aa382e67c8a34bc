//! Tests files of older and newer formats.

use std::io;
use std::sync::Arc;

use detcd_storage::{Error, Format};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use redb::backends::InMemoryBackend;
use redb::{Database, ReadableTable, StorageBackend, Table, TableDefinition};

use super::model::{Step, history};
use super::world::{Files, disk_with, files_of, member_with, open};

const FILE: &str = "state.redb";
const ABOUT: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("about");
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
    let memory = Memory(Arc::new(InMemoryBackend::new()));
    memory.set_len(file.len() as u64).unwrap();
    memory.write(0, file).unwrap();
    let database = Database::builder().create_with_backend(memory.clone()).unwrap();
    let write = database.begin_write().unwrap();
    change(&mut write.open_table(ABOUT).unwrap());
    write.commit().unwrap();
    drop(database);
    let mut changed = vec![0; usize::try_from(memory.len().unwrap()).unwrap()];
    memory.read(0, &mut changed).unwrap();
    changed
}

fn set_format(about: &mut Table<'_, &str, &[u8]>, format: u32) {
    let format = format.to_le_bytes();
    let crc = crc32c::crc32c_append(crc32c::crc32c(FORMAT.as_bytes()), &format);
    about.insert(FORMAT, [crc.to_le_bytes(), format].concat().as_slice()).unwrap();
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
