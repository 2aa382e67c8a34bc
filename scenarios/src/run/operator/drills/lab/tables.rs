//! Reads and writes a database of data format 1 directly with redb, so that a drill can store invalid content.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use detcd_machine::{KeyValue, Revision, Row};
use detcd_node::runtime::{Disk, File};
use redb::{ReadableDatabase, ReadableTable, TableDefinition};
use sim::disk::SimDisk;
use sim::{Streams, Trace};

const HISTORY: TableDefinition<'_, &[u8; 16], &[u8]> = TableDefinition::new("history");
const META: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("meta");
const ABOUT: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("about");
/// Each value begins with a checksum of its key and its content.
const CRC_BYTES: usize = 4;

/// The values without their checksums.
#[derive(Clone, Default)]
pub(super) struct Tables {
    pub(super) history: BTreeMap<[u8; 16], Vec<u8>>,
    pub(super) meta: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(super) about: BTreeMap<String, Vec<u8>>,
    /// The key whose value gets a wrong checksum.
    pub(super) garbled: Option<Vec<u8>>,
}

impl Tables {
    pub(super) fn read(file: &[u8]) -> Result<Self, redb::Error> {
        let (read, mut tables) = (open(file)?.0, Self::default());
        let read = read.begin_read()?;
        for entry in read.open_table(HISTORY)?.iter()? {
            let (key, value) = entry?;
            tables.history.insert(*key.value(), value.value()[CRC_BYTES..].to_vec());
        }
        for entry in read.open_table(META)?.iter()? {
            let (key, value) = entry?;
            tables.meta.insert(key.value().to_vec(), value.value()[CRC_BYTES..].to_vec());
        }
        for entry in read.open_table(ABOUT)?.iter()? {
            let (key, value) = entry?;
            tables.about.insert(key.value().to_owned(), value.value()[CRC_BYTES..].to_vec());
        }
        Ok(tables)
    }

    /// Returns the content of a database file.
    pub(super) fn write(&self) -> Result<Vec<u8>, redb::Error> {
        let seal = |key: &[u8], value: &[u8]| {
            let flaw = u32::from(self.garbled.as_deref() == Some(key));
            [&(crc32c::crc32c(&[key, value].concat()) ^ flaw).to_le_bytes(), value].concat()
        };
        let (database, file) = open(&[])?;
        let write = database.begin_write()?;
        let (mut history, mut meta, mut about) =
            (write.open_table(HISTORY)?, write.open_table(META)?, write.open_table(ABOUT)?);
        for (key, value) in &self.history {
            history.insert(key, &*seal(key, value))?;
        }
        for (key, value) in &self.meta {
            meta.insert(&**key, &*seal(key, value))?;
        }
        for (key, value) in &self.about {
            about.insert(&**key, &*seal(key.as_bytes(), value))?;
        }
        drop((history, meta, about));
        write.commit()?;
        drop(database);
        let mut bytes = vec![0; file.len()? as usize];
        file.read_at(0, &mut bytes)?;
        Ok(bytes)
    }

    /// The checksum of the whole state in version 2: the sum of the checksums of all values, each mixed by splitmix64.
    pub(super) fn sum(&self) -> Vec<u8> {
        let rows = self.history.iter().map(|(key, value)| (&key[..], value));
        let all = rows.chain(self.meta.iter().map(|(key, value)| (&key[..], value)));
        let mixed = all.map(|(key, value)| {
            let crc = u64::from(crc32c::crc32c(&[key, value].concat()));
            let bits = crc.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
            bits ^ (bits >> 31)
        });
        mixed.fold(0, u64::wrapping_add).to_le_bytes().into()
    }

    /// Marks the tables as version 1, which has no checksum of the whole state.
    #[must_use]
    pub(super) fn without_sum(mut self) -> Self {
        self.about.insert("format".to_owned(), 1_u32.to_le_bytes().into());
        self.about.remove("sum");
        self
    }

    /// Changes the value that the revision has put.
    pub(super) fn edit(&mut self, main: i64, change: impl FnOnce(&mut KeyValue)) {
        let stored = self.row(main);
        let Ok(Row::Value(mut kv)) = Row::decode(stored) else { return };
        change(Arc::make_mut(&mut kv));
        *stored = Row::Value(kv).encode();
    }

    pub(super) fn row(&mut self, main: i64) -> &mut Vec<u8> {
        self.history.entry(Revision { main, sub: 0 }.to_bytes()).or_default()
    }
}

fn open(content: &[u8]) -> Result<(redb::Database, Arc<dyn File>), redb::Error> {
    let disk = SimDisk::new("tables", Streams::new(0), Trace::default());
    let file = disk.mount().open("tables", true)?;
    file.write_at(0, content)?;
    Ok((redb::Builder::new().create_with_backend(Backend(file.clone()))?, file))
}

#[derive(Debug)]
struct Backend(Arc<dyn File>);

impl redb::StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.read_at(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, data)
    }
}
