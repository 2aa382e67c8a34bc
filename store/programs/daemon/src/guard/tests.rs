//! Runs random calls and accidents against a model of the files.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;

use detcd_node::runtime::tokio::MemberFolders;
use detcd_node::runtime::{Disk as _, File, stored_name};
use detcd_node::wal;
use detcd_testing::rng::Rng;
use tempfile::TempDir;

use super::{GuardedDisk, Loss};

/// A rename keeps a file within its pair.
const NAMES: [&str; 4] = [
    "state.redb",
    "state-0000000001.seg",
    "wal-0000000000000001-0000000000000000.log",
    "wal-0000000000000002-0000000000000000.log",
];

struct World {
    rng: Rng,
    folders: MemberFolders,
    disk: GuardedDisk,
    files: BTreeMap<&'static str, (Arc<dyn File>, Vec<u8>)>,
    _root: TempDir,
}

impl World {
    fn new(seed: u64) -> Self {
        let root = TempDir::new().unwrap();
        let (data, log) = (root.path().join("data"), root.path().join("fast"));
        let wal_dir = seed.is_multiple_of(2).then_some(log.as_path());
        let folders = MemberFolders::find(&data.join("member"), wal_dir).unwrap();
        let disk = GuardedDisk::new(folders.lock().unwrap(), data);
        Self { rng: Rng(seed), folders, disk, files: BTreeMap::new(), _root: root }
    }

    fn path(&self, name: &str) -> std::path::PathBuf {
        let folder = if wal::owns(name) { &self.folders.log } else { &self.folders.database };
        folder.join(stored_name(name))
    }

    /// Returns the file's name.
    fn append(&mut self) -> &'static str {
        let name = NAMES[self.rng.below(4) as usize];
        let file = self.disk.open(name, true).unwrap();
        let (_, content) = self.files.entry(name).or_insert((file.clone(), Vec::new()));
        let data = self.rng.next_u64().to_le_bytes();
        file.write_at(content.len() as u64, &data).unwrap();
        content.extend(data);
        name
    }

    fn work(&mut self) {
        for _ in 0..12 {
            let name = self.append();
            let (file, content) = self.files.get_mut(name).unwrap();
            match self.rng.below(6) {
                0 => {
                    content.resize(self.rng.below(30) as usize, 0);
                    file.set_len(content.len() as u64).unwrap();
                }
                1 => {
                    let to = NAMES[NAMES.iter().position(|it| *it == name).unwrap() ^ 1];
                    self.disk.rename(name, to).unwrap();
                    let moved = self.files.remove(name).unwrap();
                    self.files.insert(to, moved);
                }
                2 => {
                    self.disk.remove(name).unwrap();
                    file.sync().unwrap();
                    self.files.remove(name);
                }
                _ => {}
            }
        }
    }

    fn expect_files(&self, path: impl Fn(&str) -> std::path::PathBuf) {
        for name in NAMES {
            let expected = self.files.get(name).map(|(_, content)| content.clone());
            assert_eq!(fs::read(path(name)).ok(), expected, "{name}");
        }
    }
}

/// The seeds run in parallel, because they mostly wait.
fn with_seeds(test: fn(World)) {
    std::thread::scope(|scope| {
        for seed in 0..24 {
            let thread = std::thread::Builder::new().name(format!("seed {seed}"));
            thread.spawn_scoped(scope, move || test(World::new(seed))).unwrap();
        }
    });
}

#[test]
fn a_removed_file_is_back_before_its_sync_returns() {
    with_seeds(|mut world| {
        for _ in 0..3 {
            world.work();
            let name = world.append();
            let path = world.path(name);
            match world.rng.below(2) {
                0 => fs::remove_file(&path).unwrap(),
                _ => fs::rename(&path, path.with_file_name("rotated")).unwrap(),
            }
            if world.rng.below(2) == 0 {
                fs::write(&path, "of another program").unwrap();
            }
            world.append();
            world.files[name].0.sync().unwrap();
            world.expect_files(|name| world.path(name));
        }
        assert_eq!((world.disk.inspect(), world.disk.take_cut_database()), (None, false));
    });
}

#[test]
fn no_write_hides_a_cut() {
    with_seeds(|mut world| {
        world.work();
        let name = world.append();
        let (file, len) = (world.files[name].0.clone(), world.files[name].1.len() as u64);
        let outside = fs::File::options().write(true).open(world.path(name)).unwrap();
        outside.set_len(world.rng.below(len)).unwrap();
        let is_log = wal::owns(name);
        assert_eq!(file.write_at(len, b"more").and_then(|()| file.sync()).is_err(), is_log);
        assert_eq!(world.disk.inspect(), is_log.then(|| Loss::Log(stored_name(name))));
        assert_eq!(world.path(wal::TORN_TAIL).exists(), is_log);
        assert_eq!(world.disk.take_cut_database(), !is_log);
    });
}

#[test]
fn the_files_of_a_removed_folder_are_copied_elsewhere() {
    with_seeds(|mut world| {
        world.work();
        let name = world.append();
        let folder = world.path(name).parent().unwrap().to_owned();
        fs::remove_dir_all(&folder).unwrap();
        assert!(world.files[name].0.sync().is_err() && !folder.exists());
        let Some(Loss::Folder { copy: Ok(copy), .. }) = world.disk.inspect() else {
            panic!("{:?}", world.disk.inspect())
        };
        world.expect_files(|name| copy.join("member").join(stored_name(name)));
    });
}

#[test]
fn removed_data_returns_with_the_doubts_about_it() {
    let world = World::new(1);
    let _log = world.disk.open(NAMES[2], true).unwrap();
    let markers = ["dispute-1-0", wal::TORN_TAIL, "dispute-2-0"];
    for name in markers {
        world.disk.open(name, true).unwrap();
    }
    world.disk.remove(markers[2]).unwrap();
    for name in [NAMES[2], markers[0], markers[1]] {
        fs::remove_file(world.path(name)).unwrap();
    }
    assert_eq!(world.disk.inspect(), None);
    assert_eq!(markers.map(|name| world.path(name).exists()), [true, true, false]);
}
