//! The thread-local state of a run: one run per thread, and one [`Node`] per madsim node.
//!
//! The functions of the runtime trait have no `self`, so code must find its machine through the current task. Only this
//! module does so.

use std::any::{Any, TypeId};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use madsim::runtime::Handle;
use madsim::task::{AbortHandle, NodeId};
use madsim::time::TimeHandle;

use crate::clock::Clock;
use crate::memory::{Account, Meter};
use crate::random::{Draw, Key, Stream, Streams};
use crate::runtime::{Panic, message};

/// The wall clock time at which every run begins: 2026-01-01, as Unix time.
const EPOCH: Duration = Duration::from_secs(1_767_225_600);

const SPAWNS_PER_SWEEP: u64 = 8192;

/// A function that returns the message of the last caught panic. If it returns `None`, the message in the panic's
/// payload is used instead.
pub(crate) type PanicTeller = fn() -> Option<String>;

thread_local! {
    static RUN: RefCell<Option<Rc<Run>>> = const { RefCell::new(None) };
    static IS_IN_TASK: Cell<bool> = const { Cell::new(false) };
}

struct Run {
    streams: Streams,
    time: OnceCell<TimeHandle>,
    nodes: RefCell<BTreeMap<NodeId, Arc<Node>>>,
    /// The madsim nodes that represent machines. The node of the run's main future is not among them.
    machines: RefCell<BTreeSet<NodeId>>,
    /// Tasks that belong to no machine. They are aborted at the end of the run.
    loose: RefCell<Vec<AbortHandle>>,
    /// Functions that end the processes of machines at the end of the run.
    endings: RefCell<Vec<Box<dyn FnOnce()>>>,
    /// The function that describes a caught panic. If it is `None`, panics are not caught and abort the run.
    panic_teller: Cell<Option<PanicTeller>>,
    /// The first panic that was caught on a machine.
    panic: RefCell<Option<Panic>>,
    /// The task that waits for a panic.
    panic_waker: RefCell<Option<Waker>>,
    /// The guard that keeps allocation tracking enabled. Empty if the run does not measure memory.
    meter: OnceCell<Meter>,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) clock: Clock,
    streams: Streams,
    name: String,
    entropy_count: AtomicU64,
    blocking_count: AtomicU64,
    spawn_count: AtomicU64,
    /// Until this time in nanoseconds, the machine's blocking work may be delayed.
    pub(crate) preempted_until: AtomicU64,
    /// How many processes of this machine have ended so far.
    pub(crate) ended_count: AtomicU64,
    /// How long the last blocking job took, by the type of its closure. This is the estimate for the next job of that
    /// type.
    blocking_nanos: Mutex<BTreeMap<TypeId, u64>>,
    /// The counter of this machine's allocated memory. `None` if memory is not measured.
    pub(crate) account: Option<Account>,
    /// The limit that the machine's processes are told. Nothing enforces it.
    pub(crate) memory_limit: OnceLock<u64>,
}

impl Node {
    fn new(streams: Streams, name: &str, account: Option<Account>) -> Self {
        let draw = |what| streams.draw(Stream::Clock, Key::of(what).text(name));
        let day = Duration::from_secs(86_400);
        let uptime = draw("uptime").duration(&(day..day * 300));
        let wall = EPOCH + draw("wall").duration(&(Duration::ZERO..Duration::from_millis(20)));
        Self {
            clock: Clock::new(uptime, wall + Duration::from_nanos(true_nanos())),
            streams,
            name: name.to_owned(),
            entropy_count: AtomicU64::new(0),
            blocking_count: AtomicU64::new(0),
            spawn_count: AtomicU64::new(0),
            preempted_until: AtomicU64::new(0),
            ended_count: AtomicU64::new(0),
            blocking_nanos: Mutex::default(),
            account,
            memory_limit: OnceLock::new(),
        }
    }

    pub(crate) fn set_wall_clock_right(&self) {
        self.clock.set_wall(EPOCH + Duration::from_nanos(true_nanos()));
    }

    /// The next 64 bits of entropy of this machine.
    pub(crate) fn entropy(&self) -> u64 {
        self.next(Stream::Process, "entropy", &self.entropy_count).bits()
    }

    /// The estimated duration of blocking work of this kind, in nanoseconds.
    pub(crate) fn guess_blocking(&self, kind: TypeId) -> u64 {
        self.lock_blocking().get(&kind).copied().unwrap_or(0)
    }

    pub(crate) fn learn_blocking(&self, kind: TypeId, nanos: u64) {
        self.lock_blocking().insert(kind, nanos);
    }

    /// Clears the estimated durations of blocking work. Called when a process ends, because a slow disk may be healthy
    /// again for the next process.
    pub(crate) fn forget_blocking(&self) {
        self.lock_blocking().clear();
    }

    fn lock_blocking(&self) -> MutexGuard<'_, BTreeMap<TypeId, u64>> {
        self.blocking_nanos.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The next random decision about blocking work of this machine.
    pub(crate) fn draw_blocking(&self) -> Draw {
        self.next(Stream::Disk, "blocking", &self.blocking_count)
    }

    /// Counts a spawn, and calls `forget_tasks` every `SPAWNS_PER_SWEEP` spawns.
    pub(crate) fn count_spawn(&self) {
        if self.spawn_count.fetch_add(1, Ordering::Relaxed).is_multiple_of(SPAWNS_PER_SWEEP) {
            forget_tasks();
        }
    }

    fn next(&self, stream: Stream, what: &str, count: &AtomicU64) -> Draw {
        let count = count.fetch_add(1, Ordering::Relaxed);
        crate::branch::streams(self.streams)
            .draw(stream, Key::of(what).text(&self.name).number(count))
    }
}

/// Removes finished tasks from the executor. The executor only does this when its metrics are read.
pub(crate) fn forget_tasks() {
    _ = Handle::current().metrics().num_tasks();
}

/// A guard that removes the run's thread-local state when it is dropped.
pub(crate) struct Entered;

pub(crate) fn enter(streams: Streams) -> Entered {
    RUN.with_borrow_mut(|run| {
        assert!(run.is_none(), "a thread has at most one run at a time");
        *run = Some(Rc::new(Run {
            streams,
            time: OnceCell::new(),
            nodes: RefCell::default(),
            machines: RefCell::default(),
            loose: RefCell::default(),
            endings: RefCell::default(),
            panic_teller: Cell::default(),
            panic: RefCell::default(),
            panic_waker: RefCell::default(),
            meter: OnceCell::new(),
        }));
    });
    Entered
}

impl Drop for Entered {
    fn drop(&mut self) {
        // Drops the run outside the borrow of `RUN`, because the destructors of its tasks may use `RUN`.
        let run = RUN.with_borrow_mut(Option::take);
        drop(run);
    }
}

fn current() -> Rc<Run> {
    RUN.with_borrow(Option::clone).expect("a simulated task runs inside sim::run")
}

/// Whether a simulation is running. Destructors must check this, because they may run after it has ended.
pub(crate) fn is_running() -> bool {
    TimeHandle::try_current().is_some()
}

pub(crate) fn streams() -> Streams {
    current().streams
}

/// Registers a madsim node as a machine, and creates its clock and random generator. Both survive restarts of its
/// process.
pub(crate) fn register(id: NodeId, name: &str) -> Arc<Node> {
    let run = current();
    run.machines.borrow_mut().insert(id);
    introduce(id, name, run.meter.get().map(|_| Account::open()))
}

/// Enables memory measurement for all machines that are added after this call.
pub(crate) fn measure_memory() {
    current().meter.get_or_init(Meter::new);
}

fn introduce(id: NodeId, name: &str, account: Option<Account>) -> Arc<Node> {
    let run = current();
    let node = Arc::new(Node::new(crate::branch::streams(run.streams), name, account));
    let before = run.nodes.borrow_mut().insert(id, Arc::clone(&node));
    assert!(before.is_none(), "node {id} is registered once");
    node
}

pub(crate) fn node() -> Arc<Node> {
    let run = current();
    let id = madsim::plugin::node();
    if let Some(node) = run.nodes.borrow().get(&id) {
        return Arc::clone(node);
    }
    introduce(id, &format!("node {id}"), None)
}

/// Runs one poll of a task. `poll` must not panic.
pub(crate) fn in_task<T>(poll: impl FnOnce() -> T) -> T {
    let was_in_task = IS_IN_TASK.replace(true);
    let polled = poll();
    IS_IN_TASK.set(was_in_task);
    polled
}

/// The machine of the calling task, if any. Unlike [`node`], this also works in destructors, which have no task.
pub(crate) fn machine_name() -> Option<String> {
    let id = IS_IN_TASK.get().then(madsim::plugin::node)?;
    let run = current();
    let is_machine = run.machines.borrow().contains(&id);
    is_machine.then(|| node().name.clone())
}

/// The memory limit of the calling task's machine, and its allocated bytes. `None` unless both are known.
pub(crate) fn memory() -> Option<(u64, u64)> {
    let node = IS_IN_TASK.get().then(node)?;
    Some((*node.memory_limit.get()?, node.account.as_ref()?.live()))
}

/// Registers a task to be aborted at the end of the run, unless it belongs to a machine.
pub(crate) fn adopt(task: AbortHandle) {
    let run = current();
    if !run.machines.borrow().contains(&madsim::plugin::node()) {
        run.loose.borrow_mut().push(task);
    }
}

/// Makes the run catch panics on machines from now on, instead of aborting.
pub(crate) fn keep_panics(teller: PanicTeller) {
    current().panic_teller.set(Some(teller));
}

/// Returns the first caught panic. If there is none yet, the task is woken when one occurs.
pub(crate) fn poll_panic(task: &mut Context<'_>) -> Poll<Panic> {
    let run = current();
    match &*run.panic.borrow() {
        Some(panic) => Poll::Ready(panic.clone()),
        None => {
            run.panic_waker.replace(Some(task.waker().clone()));
            Poll::Pending
        }
    }
}

/// Stores the first panic on a machine for [`poll_panic`]. Resumes unwinding instead if the panic happened outside a
/// machine, or if catching is not enabled.
pub(crate) fn keep_panic(payload: Box<dyn Any + Send>) {
    let run = current();
    let id = madsim::plugin::node();
    let machine = run.nodes.borrow().get(&id).cloned();
    let machine = machine.filter(|_| run.machines.borrow().contains(&id));
    let (Some(machine), Some(teller)) = (machine, run.panic_teller.get()) else {
        resume_unwind(payload)
    };
    if run.panic.borrow().is_some() {
        return;
    }
    let said = teller().unwrap_or_else(|| message(&*payload));
    let at = Duration::from_nanos(true_nanos());
    let panic = Panic { machine: machine.name.clone(), at, message: said };
    run.panic.replace(Some(panic));
    if let Some(waker) = run.panic_waker.take() {
        waker.wake();
    }
}

/// Registers a function to be called at the end of the run.
pub(crate) fn at_end(ending: impl FnOnce() + 'static) {
    current().endings.borrow_mut().push(Box::new(ending));
}

/// Aborts all tasks except the calling one. Their wakers form reference cycles, which would otherwise leak the run's
/// tasks and disks.
pub(crate) fn end_all() {
    let run = current();
    for ending in run.endings.take() {
        ending();
    }
    for task in run.loose.borrow_mut().drain(..) {
        task.abort();
    }
    let executor = Handle::current();
    for machine in run.machines.borrow().iter() {
        executor.kill(*machine);
    }
}

/// The simulator's global time, in nanoseconds since the start of the run. 0 outside a run.
pub(crate) fn true_nanos() -> u64 {
    let elapsed = RUN.with_borrow(|run| {
        let known = run.as_ref().map(|run| &run.time);
        // This function is called hundreds of times per client request, so the handle of the clock is cached.
        match known.and_then(OnceCell::get) {
            Some(time) => time.elapsed(),
            None => TimeHandle::try_current().map_or(Duration::ZERO, |time| {
                let elapsed = time.elapsed();
                known.map(|known| known.set(time));
                elapsed
            }),
        }
    });
    u64::try_from(elapsed.as_nanos()).expect("a run is shorter than 584 years")
}
