//! Tests files of older and newer formats. A file of format 1 has no checksum of the whole state. It keeps this format
//! until a defragmentation replaces it.

use std::io;
use std::sync::Arc;

use detcd_storage::Error;
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use redb::backends::InMemoryBackend;
use redb::{Database, ReadableTable, StorageBackend, Table, TableDefinition};

use super::model::{Model, history};
use super::world::{member_with, open};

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

#[tokio::test]
async fn a_format_1_file_stays_usable_and_defragmentation_adds_the_checksum() {
    let history = history(&mut Rng(70), 40);
    let disk = TestDisk::new();
    let member = member_with(&disk, &history[..20]).await;
    member.storage.stop().await;
    disk.put(FILE, &as_first(&disk.bytes(FILE)));

    let member = open(&disk).await.unwrap();
    member.assert_recovered(&history[19]).await;
    member.commit(&history[20..]).await;
    member.storage.stop().await;
    assert_eq!(format_of(&disk.bytes(FILE)), (1, false));

    let member = open(&disk).await.unwrap();
    assert_eq!(Model::of(&member.storage).await, history[39].after);
    member.storage.defragment().await.unwrap();
    member.storage.stop().await;
    assert_eq!(format_of(&disk.bytes(FILE)), (2, true));

    let member = open(&disk).await.unwrap();
    assert_eq!(Model::of(&member.storage).await, history[39].after);
}

#[tokio::test]
async fn a_format_that_is_not_known_yet_is_refused() {
    let disk = TestDisk::new();
    open(&disk).await.unwrap().storage.stop().await;
    disk.put(FILE, &changed(&disk.bytes(FILE), |about| set_format(about, 3)));
    let refused = open(&disk).await.err();
    assert!(matches!(refused, Some(Error::NewerFormat { .. })), "{refused:?}");
    assert_eq!(format_of(&disk.bytes(FILE)), (3, true));
}
