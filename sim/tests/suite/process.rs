//! Machines: start, kill, pause, and what remains after the end of a process.

use std::panic::catch_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use detcd_node::runtime::{Disk, File, Network, Runtime};
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::disk::{Faults, Stall};
use sim::network::Farewell;
use sim::{Host, Panic, SimRuntime, Surroundings, World, run};

type R = SimRuntime;

const SECOND: Duration = Duration::from_secs(1);

fn host() -> Host {
    World::default().host("n1", "10.0.0.1")
}

#[test]
fn a_disk_is_emptied_at_the_end_of_the_run_although_a_file_is_still_open() {
    let (disk, _file) = run(1, || async {
        let disk = host().disk().clone();
        let mount = disk.mount();
        let file = mount.open("f", true).expect("nothing is wrong with the disk");
        mount.sync_dir().expect("nothing is wrong with the disk");
        assert_eq!(disk.durable_names(), ["f"]);
        (disk, file)
    });
    assert_eq!((disk.names(), disk.durable_names()), (vec![], vec![]));
}

/// Tries to write to its file when it is dropped, which must fail.
struct LastWords(Arc<dyn File>);

impl Drop for LastWords {
    fn drop(&mut self) {
        assert!(self.0.write_at(0, b"still here").is_err(), "a killed process wrote to its disk");
    }
}

#[test]
fn the_destructors_of_a_killed_process_reach_neither_disk_nor_network() {
    for seed in 0..5 {
        run(seed, || async {
            let host = host();
            host.start(|around| async move {
                let file = around.disk.open("f", true).expect("nothing is wrong with the disk");
                let _last_words = LastWords(file);
                // After a restart, this fails if the killed process still holds the port.
                let listener = around.network.listen("n1:1").await.expect("the port is free");
                loop {
                    _ = listener.accept().await;
                }
            });
            for farewell in [Farewell::Closed, Farewell::Silent] {
                R::sleep(SECOND).await;
                host.kill(farewell);
                // The host restarts at once, while the old tasks still exist.
                host.restart();
            }
            R::sleep(SECOND).await;
            assert!(host.is_running());
            assert!(host.disk().current_bytes("f").expect("it was created").is_empty());
        });
    }
}

/// Panics in several blocking jobs on one machine. Returns the first caught panic and the result of a later job on the
/// same machine.
fn panicking(is_kept: bool) -> std::thread::Result<(Option<Panic>, usize)> {
    catch_unwind(move || {
        run(3, move || async move {
            let world = World::default();
            if is_kept {
                world.keep_panics(|| None);
            }
            let host = world.host("n1", "10.0.0.1");
            let disk = host.disk().mount();
            let write = async move |number: u64| {
                let file = disk.open("f", true).expect("nothing is wrong with the disk");
                R::blocking(move || file.write_at(number, b"x").and_then(|()| file.sync())).await
            };
            let words = |number: u64| if number == 0 { "the first" } else { "another" };
            for number in 0..8 {
                // The write takes simulated time, so the panic does not happen in the first poll of the task.
                let (write, words) = (write.clone(), words(number));
                drop(host.spawn(async move {
                    write(number).await.expect("nothing is wrong with the disk");
                    R::blocking(move || panic!("{words}")).await
                }));
                R::sleep(SECOND).await;
            }
            let goes_on = host.spawn(async { R::blocking(|| 7).await }).await;
            (world.first_panic().now_or_never(), goes_on.expect("nobody ended it"))
        })
    })
}

#[test]
fn a_panic_on_a_machine_ends_the_run_unless_panics_are_caught() {
    let (kept, answer) = panicking(true).expect("the run goes on");
    let Panic { machine, at, message } = kept.expect("there was one");
    assert_eq!((machine.as_str(), message.as_str(), answer), ("n1", "the first", 7));
    assert!(at < SECOND, "{at:?}");
    let told = panicking(false).expect_err("the run ends");
    assert_eq!(told.downcast_ref::<String>().expect("it is told"), "seed 3: the first");
}

#[test]
fn a_panic_outside_machines_always_ends_the_run() {
    let told = catch_unwind(|| {
        run(3, || async {
            let world = World::default();
            world.keep_panics(|| None);
            drop(R::spawn(async { panic!("the world is broken") }));
            R::sleep(SECOND).await;
        });
    });
    let told = told.expect_err("the run ends");
    assert_eq!(told.downcast_ref::<String>().expect("it is told"), "seed 3: the world is broken");
}

#[test]
fn a_paused_process_makes_no_progress_until_resumed() {
    run(1, || async {
        let (host, ticks) = (host(), Arc::new(AtomicU32::new(0)));
        let count = Arc::clone(&ticks);
        host.start(move |_| {
            let count = Arc::clone(&count);
            async move {
                loop {
                    R::sleep(SECOND / 10).await;
                    count.fetch_add(1, Ordering::Relaxed);
                }
            }
        });
        R::sleep(SECOND).await;
        host.pause();
        let before = ticks.load(Ordering::Relaxed);
        R::sleep(60 * SECOND).await;
        assert_eq!(ticks.load(Ordering::Relaxed), before);
        host.resume();
        R::sleep(SECOND).await;
        let after = ticks.load(Ordering::Relaxed);
        assert!((before + 9..before + 12).contains(&after), "{before} {after}");
        // A process killed while paused must not resume after the restart.
        host.pause();
        host.kill(Farewell::Closed);
        host.restart();
        R::sleep(SECOND).await;
        assert!(ticks.load(Ordering::Relaxed) < after + 12);
    });
}

#[test]
fn a_process_ends_with_all_its_tasks_when_its_program_returns() {
    run(1, || async {
        let (host, alive) = (host(), Arc::new(AtomicU32::new(0)));
        let count = Arc::clone(&alive);
        host.start(move |_| {
            let count = Arc::clone(&count);
            async move {
                R::spawn(async move {
                    R::sleep(2 * SECOND).await;
                    count.fetch_add(1, Ordering::Relaxed);
                });
                R::sleep(SECOND).await;
            }
        });
        R::sleep(SECOND / 2).await;
        assert!(host.is_running());
        R::sleep(5 * SECOND).await;
        assert!(!host.is_running());
        assert_eq!(alive.load(Ordering::Relaxed), 0);
    });
}

#[test]
fn blocking_work_of_a_killed_process_is_not_done_later() {
    for seed in 0..20 {
        run(seed, || async {
            let host = host();
            host.disk().set_faults(|faults| faults.sync_stalls = Stall::new(SECOND, ""));
            host.start(|around: Surroundings| async move {
                loop {
                    let mount = around.disk.clone();
                    let synced = R::blocking(move || mount.sync_dir()).await;
                    synced.expect("the process's disk handle is valid");
                }
            });
            R::sleep(10 * SECOND).await;
            host.kill(Farewell::Closed);
            let syncs = host.disk().counters().syncs;
            R::sleep(10 * SECOND).await;
            assert_eq!(host.disk().counters().syncs, syncs);
        });
    }
}

#[test]
fn an_earlier_disk_stall_does_not_delay_a_restarted_process() {
    for seed in 0..20 {
        run(seed, move || async move {
            let host = host();
            let served = Arc::new(AtomicU32::new(0));
            let count = Arc::clone(&served);
            host.start(move |around: Surroundings| {
                let count = Arc::clone(&count);
                async move {
                    for _ in 0..3 {
                        let mount = around.disk.clone();
                        // Five syncs in one job, so that a stall hits the job repeatedly.
                        let work = move || (0..5).try_for_each(|_| mount.sync_dir());
                        R::blocking(work).await.expect("the process's disk handle is valid");
                        count.fetch_add(1, Ordering::Relaxed);
                    }
                    std::future::pending().await
                }
            });
            R::sleep(SECOND).await;
            assert_eq!(served.swap(0, Ordering::Relaxed), 3, "seed {seed}");
            host.disk().set_faults_for(20 * SECOND, |faults| {
                faults.sync_stalls = Stall::new(20 * SECOND, "");
                faults.slowdown = 5;
            });
            host.power_loss();
            host.restart();
            R::sleep(21 * SECOND).await;
            assert!(served.swap(0, Ordering::Relaxed) > 0, "seed {seed}: the stall is over");
            host.disk().set_faults(|faults| *faults = Faults::default());
            host.power_loss();
            host.restart();
            R::sleep(SECOND).await;
            assert_eq!(served.load(Ordering::Relaxed), 3, "seed {seed}");
        });
    }
}
