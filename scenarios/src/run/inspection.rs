//! Shows the state of a run at a given moment.
//!
//! Only the seed of a run is kept, so the inspection repeats the run, and stops it at the last event before that moment.
//! It cannot wait for the moment itself, because an extra timer or poll would change the following events.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use sim::cluster::{Cluster, Content, DiskCopy, FileSize, Status, View};
use sim::network::NetworkOptions;
use sim::trace::{Digest, Event, Origin};
use sim::{Trace, World};

use super::phases::{Options, Run};
use crate::panics::Slot;
use crate::plan::Plan;

/// The state of a run at one moment.
#[derive(Debug, Clone)]
pub struct Inspection {
    /// The requested time, or the end of the run if that is earlier. The run was stopped at the last event before `at`.
    pub at: Duration,
    /// The panic of a member that ended the run.
    pub panic: Option<String>,
    /// The hash of all events so far.
    pub digest: Digest,
    pub events: Vec<Event>,
    /// The requested members.
    pub members: Vec<Member>,
}

/// The state of a member at one moment.
#[derive(Debug, Clone)]
pub struct Member {
    pub number: usize,
    /// The ID, once the member has one.
    pub id: Option<u64>,
    pub is_up: bool,
    /// The state that the member reported.
    pub status: Status,
    /// The internal state of the process, if it serves.
    pub view: Option<detcd_node::inspect::View>,
    pub files: Vec<FileSize>,
    /// The data that a restarted process would find, or why it would not start.
    pub current: Result<Content, String>,
    /// The data after a power loss that loses all pending writes.
    pub durable: Result<Content, String>,
}

/// How many of the latest events an inspection shows.
const EVENTS_MAX: usize = 20;
/// The number of keys listed per member.
const KEYS_MAX: usize = 12;

/// Runs a plan up to the time `at` of its script, and inspects the member `only`, or all members if `only` is `None`.
/// If a member panics, the run ends earlier, and `slot` contains the panic.
///
/// # Panics
///
/// If anything other than a member panics.
pub fn inspect(
    plan: &Plan,
    seed: u64,
    at: Duration,
    only: Option<usize>,
    slot: &Slot,
) -> Inspection {
    let earlier = events_before(plan.clone(), seed, at);
    let (plan, slot) = (plan.clone(), slot.clone());
    sim::run(seed, move || async move {
        slot.enter();
        let world = World::new(Trace::with_tail(EVENTS_MAX), NetworkOptions::default());
        let _logging = sim::log::count_warnings();
        let options = Options { panics: Some(slot.clone()), ..Options::default() };
        let run = Run::boot(world.clone(), plan, &options);
        let cluster = run.cluster().clone();
        {
            let moment = async {
                match earlier {
                    Some(count) => world.trace().reaches(count).await,
                    None => pending().await,
                }
            };
            let (mut running, mut moment) = (pin!(run.run()), pin!(moment));
            poll_fn(|task| match running.as_mut().poll(task) {
                Poll::Ready(_) => Poll::Ready(()),
                Poll::Pending => moment.as_mut().poll(task),
            })
            .await;
        }
        let at = if earlier.is_some() { at } else { world.script_time() };
        let digest = world.trace().digest();
        let events = world.trace().recording().events;
        let everyone = 1..=cluster.size();
        let numbers: Vec<usize> =
            everyone.filter(|member| only.is_none_or(|only| only == *member)).collect();
        // Reading a disk takes simulated time, in which the members keep writing. So all disks are copied first.
        let copies: Vec<[DiskCopy; 2]> = numbers
            .iter()
            .map(|member| {
                [View::Current, View::Durable].map(|view| cluster.copy_disk(*member, view))
            })
            .collect();
        let mut found: Vec<Member> =
            numbers.into_iter().map(|member| look(&cluster, member)).collect();
        for (member, [current, durable]) in found.iter_mut().zip(&copies) {
            member.current = cluster.read_copy(current).await;
            member.durable = cluster.read_copy(durable).await;
        }
        let panic = slot.judged().map(|judged| judged.message);
        Inspection { at, panic, digest, events, members: found }
    })
}

/// The number of events before the time `at` of the script. `None` if the run ends earlier.
fn events_before(plan: Plan, seed: u64, at: Duration) -> Option<u64> {
    sim::run(seed, move || async move {
        let slot = Slot::default();
        slot.enter();
        let world = World::new(Trace::recorded(), NetworkOptions::default());
        let _logging = sim::log::count_warnings();
        let options = Options { panics: Some(slot), ..Options::default() };
        let mut running = pin!(Run::boot(world.clone(), plan, &options).run());
        // The run's monitor wakes this task often, so it needs no timer.
        let moment = poll_fn(|task| match world.trace().origin() {
            Origin::At(origin) if world.true_time() >= origin + at => {
                Poll::Ready(Some(origin + at))
            }
            Origin::At(_) | Origin::Pending => running.as_mut().poll(task).map(|_| None),
        })
        .await?;
        Some(world.trace().recording().events.iter().filter(|event| event.at < moment).count()
            as u64)
    })
}

/// The state of a member without the content of its disk.
fn look(cluster: &Cluster, number: usize) -> Member {
    let unread = || Err("the disk has not been read".to_owned());
    Member {
        number,
        id: cluster.id(number),
        is_up: cluster.is_up(number),
        status: cluster.observed().status(number),
        view: cluster.look(number, KEYS_MAX),
        files: cluster.files(number),
        current: unread(),
        durable: unread(),
    }
}
