//! Runs redb on the simulated disk. redb promises to survive crashes, so a failed recovery indicates a bug in the
//! simulated disk.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::panic;
use std::sync::Arc;

use detcd_node::runtime::{Disk, File};
use redb::{
    Database, DatabaseError, Durability, ReadableDatabase, ReadableTable, StorageBackend,
    StorageError, TableDefinition,
};
use sim::disk::{Aim, SimDisk};
use sim::random::Source;
use sim::{Stream, Streams, Trace};

const ROWS: TableDefinition<'_, u64, &[u8]> = TableDefinition::new("rows");
const META: TableDefinition<'_, &str, u64> = TableDefinition::new("meta");

#[derive(Debug)]
struct Backend(Arc<dyn File>);

impl StorageBackend for Backend {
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
        self.0.sync()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, data)
    }
}

fn open(disk: &SimDisk) -> Result<Database, DatabaseError> {
    let file = disk.mount().open("db", true).map_err(StorageError::Io)?;
    Database::builder().set_cache_size(1 << 20).create_with_backend(Backend(file))
}

type State = BTreeMap<u64, u64>;

/// The valid states of the database after a crash.
struct Ledger {
    source: Source,
    /// The state after each started commit.
    states: BTreeMap<u64, State>,
    /// The last durable commit that was acknowledged.
    acknowledged: u64,
}

impl Ledger {
    /// Commits random changes, starting from the state after commit `from`. Stops at a power loss or after 59 commits.
    fn work(&mut self, database: &Database, from: u64) -> Result<(), redb::Error> {
        let mut state = self.states[&from].clone();
        for commit in from + 1..from + 60 {
            let durable = self.source.draw().below(4) == 0;
            let mut write = database.begin_write()?;
            if !durable {
                write.set_durability(Durability::None)?;
            }
            let mut rows = write.open_table(ROWS)?;
            for _ in 0..self.source.draw().below(40) {
                let key = self.source.draw().below(3000);
                if self.source.draw().below(3) == 0 {
                    rows.remove(&key)?;
                    state.remove(&key);
                } else {
                    let value = self.source.draw().bits();
                    rows.insert(&key, value.to_le_bytes().repeat(40).as_slice())?;
                    state.insert(key, value);
                }
            }
            drop(rows);
            write.open_table(META)?.insert("commit", commit)?;
            self.states.insert(commit, state.clone());
            write.commit()?;
            if durable {
                self.acknowledged = commit;
            }
        }
        Ok(())
    }

    /// Checks that a recovered database has one of the valid states. Returns the number of its last commit.
    fn check(&mut self, database: &mut Database) -> Result<u64, String> {
        let sound = database.check_integrity().map_err(|error| error.to_string())?;
        if !sound {
            return Err("it needed repair after it was opened".to_owned());
        }
        let (commit, found) = contents(database).map_err(|error| error.to_string())?;
        if commit < self.acknowledged {
            return Err(format!("commit {} was acknowledged, found {commit}", self.acknowledged));
        }
        if self.states.get(&commit) != Some(&found) {
            return Err(format!("the state at commit {commit} differs"));
        }
        self.states.retain(|number, _| *number <= commit);
        self.acknowledged = commit;
        Ok(commit)
    }
}

fn contents(database: &Database) -> Result<(u64, State), redb::Error> {
    let read = database.begin_read()?;
    let commit = read.open_table(META)?.get("commit")?.map_or(0, |commit| commit.value());
    let mut state = State::new();
    for row in read.open_table(ROWS)?.iter()? {
        let (key, value) = row?;
        let value = value.value()[..8].try_into().expect("eight bytes");
        state.insert(key.value(), u64::from_le_bytes(value));
    }
    Ok((commit, state))
}

/// Opens a database several times, and each time cuts the power during a disk operation.
fn lives(seed: u64, lies: Aim) -> Result<(), String> {
    let streams = Streams::new(seed);
    let disk = SimDisk::new("redb", streams, Trace::default());
    let source = streams.source(Stream::Workload, "redb");
    let states = BTreeMap::from([(0, State::new())]);
    let mut ledger = Ledger { source, states, acknowledged: 0 };
    let mut database = open(&disk).map_err(|error| error.to_string())?;
    let write = database.begin_write().expect("power is on");
    write.open_table(ROWS).expect("power is on");
    write.open_table(META).expect("power is on");
    write.commit().expect("power is on");
    disk.mount().sync_dir().expect("power is on");
    disk.set_faults(|faults| faults.sync_lies = lies);
    let mut commit = 0;
    for life in 0..4 {
        disk.power_loss_at(1 + ledger.source.draw().below(900));
        _ = ledger.work(&database, commit);
        disk.power_loss();
        // File handles from before the power loss fail, so the destructor of the database cannot write.
        drop(database);
        if life % 2 == 1 {
            disk.power_loss_at(1 + ledger.source.draw().below(60));
            drop(open(&disk));
            disk.power_loss();
        }
        database = open(&disk).map_err(|error| error.to_string())?;
        commit = ledger.check(&mut database).map_err(|error| format!("life {life}: {error}"))?;
    }
    Ok(())
}

#[test]
fn redb_recovers_a_committed_state_from_any_crash() {
    for seed in 0..40 {
        lives(seed, Aim::default()).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
    }
}

#[test]
fn a_disk_that_lies_about_syncs_is_found_out() {
    // A panic in redb also counts as detecting the damage.
    let caught: BTreeSet<u64> = (0..20)
        .filter(|seed| {
            let lived = panic::catch_unwind(|| lives(*seed, Aim::always("")));
            !matches!(lived, Ok(Ok(())))
        })
        .collect();
    assert!(caught.len() >= 15, "only {caught:?}");
}
