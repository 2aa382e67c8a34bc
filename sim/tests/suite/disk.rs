//! Tests the simulated disk: which data survives a power loss, injected failures, and latency.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use detcd_node::runtime::{Disk, File, Runtime};
use openraft_rt::{AsyncRuntime, Instant};
use sim::disk::{Aim, Call, Counters, SimDisk, Site, Stall, Strike};
use sim::{SimInstant, SimRuntime, Streams, Trace, World, run};

type R = SimRuntime;

fn disk(seed: u64) -> SimDisk {
    SimDisk::new("d", Streams::new(seed), Trace::default())
}

fn read(file: &Arc<dyn File>) -> Vec<u8> {
    let mut bytes = vec![0; file.len().expect("nothing is wrong with the disk") as usize];
    file.read_at(0, &mut bytes).expect("nothing is wrong with the disk");
    bytes
}

/// A durable file of three sectors, filled with ones.
fn prepared(disk: &SimDisk) -> Arc<dyn File> {
    let mount = disk.mount();
    let file = mount.open("f", true).expect("nothing is wrong with the disk");
    file.write_at(0, &[1; 1536]).expect("nothing is wrong with the disk");
    file.sync().expect("nothing is wrong with the disk");
    mount.sync_dir().expect("nothing is wrong with the disk");
    file
}

fn disk_with_file(seed: u64) -> (SimDisk, Arc<dyn File>) {
    let disk = disk(seed);
    let file = prepared(&disk);
    (disk, file)
}

#[test]
fn any_subset_of_unsynced_sectors_may_survive_a_power_loss() {
    let mut survived = [0; 8];
    for seed in 0..200 {
        let (disk, file) = disk_with_file(seed);
        file.write_at(0, &[2; 1536]).unwrap();
        assert_eq!(disk.durable_bytes("f").unwrap(), [1; 1536]);
        assert_eq!(disk.pending_sectors("f"), 3);
        disk.power_loss();
        let bytes = read(&disk.mount().open("f", false).unwrap());
        let mask = (0..3).fold(0, |mask, sector| {
            let found = &bytes[sector * 512..(sector + 1) * 512];
            assert!(found == [1; 512] || found == [2; 512], "a sector is never torn");
            mask | usize::from(found == [2; 512]) << sector
        });
        survived[mask] += 1;
        assert_eq!(disk.current_bytes("f"), disk.durable_bytes("f"));
    }
    assert!(survived.iter().all(|count| *count > 0), "every subset happens: {survived:?}");
}

#[test]
fn any_version_of_a_sector_since_the_sync_may_survive_a_power_loss() {
    let mut survived = [false; 5];
    for seed in 0..400 {
        let (disk, file) = disk_with_file(seed);
        for version in 2..=4 {
            file.write_at(0, &[version; 512]).unwrap();
        }
        disk.power_loss();
        let bytes = disk.current_bytes("f").unwrap();
        assert_eq!(bytes[..512], [bytes[0]; 512]);
        survived[usize::from(bytes[0])] = true;
    }
    assert_eq!(survived, [false, true, true, true, true]);
}

#[test]
fn a_byte_that_was_changed_and_changed_back_is_at_risk() {
    let (disk, file) = disk_with_file(1);
    file.write_at(7, &[2]).unwrap();
    file.write_at(7, &[1]).unwrap();
    assert_eq!(disk.at_risk("f", 512), Some(7));
}

#[test]
fn a_kill_loses_nothing_and_makes_old_handles_fail() {
    let (disk, file) = disk_with_file(1);
    let mount = disk.mount();
    file.write_at(0, &[2; 10]).unwrap();
    disk.kill();
    assert!(file.write_at(0, &[3; 10]).is_err());
    assert!(file.sync().is_err());
    assert!(mount.list().is_err());
    assert_eq!(read(&disk.mount().open("f", false).unwrap())[..10], [2; 10]);
    assert_eq!(disk.pending_sectors("f"), 1);
}

#[test]
fn a_removed_file_lives_as_long_as_its_handle() {
    let (disk, file) = disk_with_file(1);
    disk.mount().remove("f").unwrap();
    disk.mount().sync_dir().unwrap();
    assert_eq!(read(&file), [1; 1536]);
    assert_eq!(disk.mount().open("f", false).err().map(|e| e.kind()), Some(ErrorKind::NotFound));
    drop(file);
    disk.mount().open("f", true).unwrap();
    assert!(disk.current_bytes("f").unwrap().is_empty());
}

#[test]
fn data_of_a_failed_sync_is_lost_despite_a_later_sync() {
    let (disk, file) = disk_with_file(1);
    disk.set_faults(|faults| drop(faults.fails.insert(Call::Sync, Aim::next(""))));
    file.write_at(0, &[2; 512]).unwrap();
    assert!(file.sync().is_err());
    assert_eq!(read(&file)[..512], [2; 512]);
    file.sync().unwrap();
    assert_eq!(disk.durable_bytes("f").unwrap(), [1; 1536]);
    disk.power_loss();
    assert_eq!(disk.current_bytes("f").unwrap(), [1; 1536]);
}

#[test]
fn faults_hit_the_files_they_are_meant_for() {
    let (disk, file) = disk_with_file(1);
    let other = disk.mount().open("other", true).unwrap();
    disk.set_faults(|faults| {
        faults.fails.insert(Call::Read, Aim::next("f"));
        faults.fails.insert(Call::Write, Aim::always("f"));
        faults.sync_lies = Aim::always("f");
    });
    other.write_at(0, &[1]).unwrap();
    other.read_at(0, &mut [0]).unwrap();
    assert!(file.read_at(0, &mut [0]).is_err());
    file.read_at(0, &mut [0]).unwrap();
    assert!(file.write_at(0, &[5]).is_err());
    file.set_len(1536).unwrap();
    disk.set_faults(|faults| faults.fails.clear());
    file.write_at(0, &[5]).unwrap();
    file.sync().unwrap();
    assert_eq!(disk.pending_sectors("f"), 1);
}

#[test]
fn space_runs_out_and_comes_back() {
    let (disk, file) = disk_with_file(1);
    disk.set_faults(|faults| faults.capacity_bytes = Some(2048));
    file.write_at(1536, &[0; 512]).unwrap();
    let full = |result: std::io::Result<()>| result.err().map(|error| error.kind());
    assert_eq!(full(file.write_at(2048, &[0])), Some(ErrorKind::StorageFull));
    assert_eq!(full(file.set_len(4096)), Some(ErrorKind::StorageFull));
    file.write_at(0, &[3; 2048]).unwrap();
    file.set_len(100).unwrap();
    file.write_at(100, &[0; 1000]).unwrap();
}

#[test]
fn sectors_break_bits_flip_and_writes_go_astray() {
    let (disk, file) = disk_with_file(1);
    disk.break_sector("f", 1).unwrap();
    assert!(file.read_at(500, &mut [0; 20]).is_err());
    file.read_at(0, &mut [0; 512]).unwrap();
    file.write_at(512, &[1; 512]).unwrap();
    file.read_at(500, &mut [0; 20]).unwrap();
    disk.flip_bit("f", 8 * 3 + 1).unwrap();
    assert_eq!(read(&file)[3], 3);
    disk.flip_bit("f", 8 * 3 + 1).unwrap();
    disk.set_faults(|faults| faults.write_misdirected = Aim::next(""));
    file.write_at(512, &[7; 512]).unwrap();
    let bytes = read(&file);
    assert_eq!(bytes[512..1024], [1; 512]);
    assert!(bytes[..512] == [7; 512] || bytes[1024..] == [7; 512]);
}

#[test]
fn a_misdirected_write_records_whether_later_data_was_synced() {
    let (disk, file) = disk_with_file(1);
    let astray = || disk.astray().into_iter().next_back().expect("a write went astray");
    let go_astray = |files: &str| {
        disk.set_faults(|faults| faults.write_misdirected = Aim::next(files));
    };
    go_astray("other");
    file.write_at(512, &[2; 512]).unwrap();
    assert!(disk.astray().is_empty(), "the fault targets another file");
    go_astray("f");
    file.write_at(512, &[3; 512]).unwrap();
    file.sync().unwrap();
    assert_eq!(disk.counters().writes_astray, 1);
    let first = astray();
    assert_eq!((first.file.as_deref(), first.meant), (Some("f"), 512));
    assert!(first.landed != 512 && first.is_missing && !first.is_followed, "{first:?}");
    assert_eq!(read(&file)[first.landed as usize..][..512], [3; 512]);

    file.write_at(0, &[4; 8]).unwrap();
    file.sync().unwrap();
    assert!(!astray().is_followed, "the write was at a lower offset");
    file.write_at(1536, &[0; 8]).unwrap();
    file.sync().unwrap();
    assert!(!astray().is_followed, "zeros only preallocate space");
    file.write_at(1536, &[5; 8]).unwrap();
    disk.power_loss();
    let file = disk.mount().open("f", false).unwrap();
    file.sync().unwrap();
    assert!(!astray().is_followed, "the write was not synced before the power loss");
    file.write_at(1536, &[5; 8]).unwrap();
    assert!(!astray().is_followed, "the write is not synced yet");
    disk.set_faults(|faults| drop(faults.fails.insert(Call::Sync, Aim::next(""))));
    file.sync().unwrap_err();
    file.sync().unwrap();
    assert!(!astray().is_followed, "the failed sync discarded the write");
    file.write_at(1536, &[5; 8]).unwrap();
    file.sync().unwrap();
    assert!(astray().is_followed);

    let there = read(&file)[512..520].to_vec();
    go_astray("f");
    file.write_at(512, &[&there[..], &[0; 100]].concat()).unwrap();
    assert!(!astray().is_missing, "the file has the same data, except for trailing zeros");
    go_astray("f");
    file.write_at(1 << 20, &[0; 100]).unwrap();
    assert!(!astray().is_missing, "zeros beyond the end only preallocate space");
    disk.mount().remove("f").unwrap();
    assert_eq!(astray().file, None);
    disk.lose_everything();
    assert!(disk.astray().is_empty());
}

#[test]
fn misplacing_a_sector_durably_overwrites_the_target() {
    let (disk, file) = disk_with_file(1);
    file.write_at(0, &[[1; 512], [2; 512], [3; 512]].concat()).unwrap();
    file.sync().unwrap();
    file.write_at(1024, &[4; 512]).unwrap();
    disk.misplace_sector("f", 0, 2).unwrap();
    assert_eq!(read(&file), [[1; 512], [2; 512], [1; 512]].concat());
    assert_eq!(disk.durable_bytes("f").unwrap(), read(&file));
    assert!(disk.misplace_sector("g", 0, 1).is_err());
}

#[test]
fn a_new_disk_has_nothing_of_the_old_one() {
    let disk = disk(1);
    prepared(&disk);
    disk.break_sector("f", 0).unwrap();
    disk.set_faults(|faults| {
        faults.fails.insert(Call::Read, Aim::next(""));
        faults.loses_power.insert(Call::Write, Aim::always(""));
    });
    disk.lose_everything();
    assert_eq!(read(&prepared(&disk)), [1; 1536]);
}

#[test]
fn power_is_lost_at_the_chosen_operation() {
    for operation in 1..=4 {
        let (disk, file) = disk_with_file(operation);
        disk.power_loss_at(operation);
        let done = (1..=4).take_while(|_| file.write_at(0, &[2; 512]).is_ok()).count();
        assert_eq!(done as u64, operation - 1);
        assert_eq!(disk.counters().crashes, 1);
        assert!(disk.mount().open("f", false).is_ok());
    }
}

#[test]
fn power_is_lost_in_the_chosen_call_of_the_chosen_files() {
    let disk = disk(1);
    let other = disk.mount().open("other.tmp", true).unwrap();
    prepared(&disk);
    disk.mount().sync_dir().unwrap();
    disk.set_faults(|faults| drop(faults.loses_power.insert(Call::Rename, Aim::next("f"))));
    disk.mount().rename("other.tmp", "other").unwrap();
    other.sync().unwrap();
    let mount = disk.mount();
    assert!(mount.rename("f", "g").is_err());
    assert!(mount.list().is_err(), "that process is gone");
    assert_eq!(disk.counters().crashes, 1);
    disk.mount().rename(&disk.mount().list().unwrap()[0], "f").unwrap();
    assert_eq!(disk.counters().crashes, 1, "once");
    let site = |strike, call, files: &str| Site { strike, call, files: files.to_owned() };
    let struck = disk.strikes();
    assert_eq!(struck.get(&site(Strike::PowerLoss, Call::Rename, "f")), Some(&1), "{struck:?}");
    assert_eq!(struck.len(), 1, "{struck:?}");
}

#[test]
fn every_call_can_be_made_to_fail_without_effect() {
    for call in Call::ALL {
        let (disk, file) = disk_with_file(1);
        let mount = disk.mount();
        let names = disk.names();
        disk.set_faults(|faults| drop(faults.fails.insert(call, Aim::next(""))));
        let failed = match call {
            Call::Open => mount.open("f", true).err(),
            Call::Create => mount.open("new", true).err(),
            Call::Rename => mount.rename("f", "g").err(),
            Call::Remove => mount.remove("f").err(),
            Call::List => mount.list().err(),
            Call::SyncDirectory => mount.sync_dir().err(),
            Call::Length => file.len().err(),
            Call::Resize => file.set_len(1).err(),
            Call::Read => file.read_at(0, &mut [0]).err(),
            Call::Write => file.write_at(0, &[7]).err(),
            Call::Sync => file.sync().err(),
        };
        let error = failed.map(|error| error.to_string());
        assert_eq!(error.as_deref(), Some("input/output error"), "{call}");
        assert_eq!(disk.names(), names, "{call}");
        assert_eq!(read(&file), [1; 1536], "{call}");
        let places: Vec<Site> = disk.strikes().into_keys().collect();
        let [place] = &places[..] else { panic!("{call}: {places:?}") };
        assert_eq!((place.strike, place.call), (Strike::Failure, call));
        assert_eq!(place.files.is_empty(), call.is_about_names(), "{call}");
    }
}

#[test]
fn calls_and_faults_are_counted_by_file_name_pattern() {
    let disk = disk(1);
    let mount = disk.mount();
    for number in 0..3 {
        let file = mount.open(&format!("log-{number}.tmp"), true).unwrap();
        file.write_at(0, &[1; 600]).unwrap();
        file.sync().unwrap();
        mount.rename(&format!("log-{number}.tmp"), &format!("log-{number}")).unwrap();
        file.write_at(0, &[2; 600]).unwrap();
    }
    let calls = disk.calls();
    let times = |call, files: &str| calls.get(&(call, files.to_owned())).copied().unwrap_or(0);
    assert_eq!(times(Call::Create, "log-*.tmp"), 3);
    assert_eq!(times(Call::Write, "log-*.tmp"), 3);
    assert_eq!(times(Call::Rename, "log-*.tmp"), 3);
    assert_eq!(times(Call::Write, "log-*"), 3, "it has its new name: {calls:?}");
    disk.set_faults(|faults| faults.capacity_bytes = Some(0));
    mount.open("log-7", false).err().map(|error| error.kind()).unwrap();
    mount.open("log-1", false).unwrap().write_at(600, &[0]).unwrap_err();
    disk.set_faults(|faults| {
        faults.capacity_bytes = None;
        faults.sync_stalls = Stall::new(Duration::from_secs(1), "");
    });
    mount.sync_dir().unwrap();
    disk.break_sector("log-1", 0).unwrap();
    mount.open("log-1", false).unwrap().read_at(0, &mut [0]).unwrap_err();
    disk.set_faults(|faults| faults.write_misdirected = Aim::next(""));
    mount.open("log-2", false).unwrap().write_at(0, &[3]).unwrap();
    let struck: Vec<String> = disk.strikes().into_keys().map(|site| site.to_string()).collect();
    assert_eq!(
        struck,
        [
            "no room for write of log-*",
            "read of log-* met a broken sector",
            "write of log-* landed elsewhere",
            "sync-directory stalled",
        ]
    );
}

#[test]
fn counters_count() {
    let disk = disk(1);
    drop(prepared(&disk));
    let Counters { operations, writes, writes_astray, bytes_written, syncs, crashes } =
        disk.counters();
    assert_eq!((operations, writes, bytes_written, syncs), (4, 1, 1536, 2));
    assert_eq!((writes_astray, crashes), (0, 0));
}

#[test]
fn concurrent_disk_operations_are_served_sequentially() {
    for seed in 0..20 {
        run(seed, || async {
            let host = World::default().host("n1", "10.0.0.1");
            host.disk().set_faults(|faults| {
                faults.sync_stalls = Stall::new(Duration::from_millis(10), "")
            });
            let mount = host.disk().mount();
            let begin = SimInstant::now();
            let syncs = (0..5).map(|_| {
                let mount = mount.clone();
                host.spawn(R::blocking(move || mount.sync_dir()))
            });
            for sync in syncs.collect::<Vec<_>>() {
                sync.await.unwrap().unwrap();
            }
            assert!(begin.elapsed() >= Duration::from_millis(50), "{:?}", begin.elapsed());
            assert!(begin.elapsed() < Duration::from_millis(60), "{:?}", begin.elapsed());
        });
    }
}

#[test]
fn an_expired_stall_is_not_counted_and_does_not_limit_the_next_stall() {
    run(0, || async {
        let host = World::default().host("n1", "10.0.0.1");
        let second = Duration::from_secs(1);
        for stalls_again in [false, true] {
            host.disk()
                .set_faults_for(second, |faults| faults.sync_stalls = Stall::new(second, ""));
            R::sleep(2 * second).await;
            if stalls_again {
                host.disk().set_faults(|faults| faults.sync_stalls = Stall::new(second, ""));
            }
            let (mount, begin) = (host.disk().mount(), SimInstant::now());
            host.spawn(R::blocking(move || mount.sync_dir())).await.unwrap().unwrap();
            assert_eq!(begin.elapsed() >= second, stalls_again);
            assert_eq!(host.disk().strikes().len(), usize::from(stalls_again));
        }
    });
}

#[test]
fn a_stalled_file_does_not_delay_other_files() {
    for seed in 0..20 {
        run(seed, || async {
            let host = World::default().host("n1", "10.0.0.1");
            let mount = host.disk().mount();
            let [log, table] = ["wal-1", "db"].map(|name| mount.open(name, true).unwrap());
            host.disk().set_faults(|faults| {
                faults.sync_stalls = Stall::new(Duration::from_secs(1), "wal");
            });
            let begin = SimInstant::now();
            let stalled = host.spawn(R::blocking(move || log.sync()));
            host.spawn(R::blocking(move || table.sync())).await.unwrap().unwrap();
            let others = begin.elapsed();
            stalled.await.unwrap().unwrap();
            assert!(others < Duration::from_millis(100), "{others:?}");
            assert!(begin.elapsed() >= Duration::from_secs(1), "{:?}", begin.elapsed());
        });
    }
}

#[test]
fn power_lost_in_an_operation_stops_the_whole_machine() {
    for seed in 0..20 {
        run(seed, || async {
            let host = World::default().host("n1", "10.0.0.1");
            host.start(|around| async move {
                loop {
                    let mount = around.disk.clone();
                    let synced = R::blocking(move || mount.sync_dir()).await;
                    assert!(synced.is_ok(), "a process saw an error after its power loss");
                }
            });
            R::sleep(Duration::from_millis(100)).await;
            host.disk().power_loss_at(3);
            R::sleep(Duration::from_millis(100)).await;
            assert!(!host.is_running());
            let syncs = host.disk().counters().syncs;
            R::sleep(Duration::from_millis(100)).await;
            assert_eq!(host.disk().counters().syncs, syncs);
            host.restart();
            R::sleep(Duration::from_millis(100)).await;
            assert!(host.is_running());
            assert!(host.disk().counters().syncs > syncs);
        });
    }
}
