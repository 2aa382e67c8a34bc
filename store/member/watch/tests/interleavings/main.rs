//! Runs the applier and two streams on separate threads, and lets `shuttle` switch threads at every lock.
//!
//! The simulator has one thread, so it never switches between two locks of one synchronous call.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]
#![expect(
    dead_code,
    unreachable_pub,
    reason = "the package's files are compiled without their users"
)]

#[path = "../../src/catch_up.rs"]
mod catch_up;
#[path = "../../src/history.rs"]
mod history;
#[path = "../../src/hub.rs"]
mod hub;
#[path = "../../src/index.rs"]
mod index;
#[path = "../../src/interval_tree.rs"]
mod interval_tree;
#[path = "../../src/queue.rs"]
mod queue;
#[path = "../../src/range.rs"]
mod range;
#[path = "../../src/roster.rs"]
mod roster;
#[path = "../../src/subscription.rs"]
mod subscription;
#[path = "../../src/suspension.rs"]
mod suspension;
#[path = "../../src/watcher.rs"]
mod watcher;

mod sync {
    pub(super) use shuttle::sync::{Mutex, MutexGuard};
}

mod applier;
mod client;

use std::sync::Arc;

use shuttle::scheduler::{PctScheduler, RandomScheduler, Scheduler};
use shuttle::{Config, FailurePersistence, Runner, thread};

use self::applier::Store;
use self::client::Client;
use self::hub::{Hub, Limits};
use self::range::KeyRange;
use self::watcher::{Interest, WatcherId};

const SEED: u64 = 1;
const SCHEDULES: usize = 4_000;

fn scenario() {
    let store = Arc::new(Store::new());
    // Two events fill a queue, so watchers lag often.
    let limits = Limits { queue_bytes_max: 400, batch_revisions_max: 2, ..Limits::default() };
    let hub = Hub::new(store.clone(), limits);
    let streams = [(); 2].map(|()| {
        let mut client = Client::new(hub.subscribe(), store.clone());
        thread::spawn(move || {
            client.act();
            client
        })
    });
    store.apply_entries(&hub);
    for stream in streams {
        stream.join().unwrap().finish();
    }
    assert_eq!(hub.counts(), hub::Counts::default());
}

fn explore(scheduler: impl Scheduler + 'static) {
    let mut config = Config::new();
    config.failure_persistence = FailurePersistence::None;
    Runner::new(scheduler, config).run(scenario);
}

#[test]
fn each_watcher_gets_all_events_and_one_end_under_frequent_switches() {
    explore(RandomScheduler::new_from_seed(SEED, SCHEDULES));
}

#[test]
fn each_watcher_gets_all_events_and_one_end_under_rare_switches() {
    explore(PctScheduler::new_from_seed(SEED, 4, SCHEDULES));
}
