//! Simulated machines and their processes.
//!
//! A [`Host`] is a machine: a clock, a disk, a network interface, and at most one process. The program of a process is
//! a function, which is called again at each start.
//!
//! Fault model:
//! - Killed: the process stops between two polls. The operating system keeps its writes, and closes its connections or
//!   stays silent.
//! - Power loss: the process stops, perhaps during a disk operation. Unsynced data may be lost, and peers are not
//!   notified.
//! - Paused: the process stops. The clock, the disk and the connections of its machine are not affected.
//! - The clock of a machine drifts, or its wall clock is stepped.
//!
//! The executor drops the tasks of a killed process some time later, and their destructors may still use the disk.
//! Therefore the disk first invalidates all handles of the old process. They fail from then on, even if a new process
//! is already starting.

use std::fmt;
use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use madsim::runtime::Handle;
use madsim::task::{JoinHandle, NodeId};

use crate::branch;
use crate::clock::nanos;
use crate::context::{self, Node};
use crate::disk::{Mount, SimDisk, Timing};
use crate::memory::{Account, Usage};
use crate::network::{Farewell, HostId, HostNetwork, LinkOptions, NetworkOptions, SimNetwork};
use crate::random::Streams;
use crate::runtime::{Caught, Panic, Sleep};
use crate::trace::Trace;

/// The speed of a machine's disk and link while no fault is injected.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hardware {
    pub disk: Timing,
    /// `None` means the default link of the network.
    pub link: Option<LinkOptions>,
}

/// Everything that one run simulates; clones share it.
#[derive(Debug, Clone)]
pub struct World {
    streams: Streams,
    network: SimNetwork,
    trace: Trace,
}

impl Default for World {
    fn default() -> Self {
        Self::new(Trace::default(), NetworkOptions::default())
    }
}

impl World {
    /// An empty world. Call it inside [`crate::run`], which provides the seed.
    pub fn new(trace: Trace, options: NetworkOptions) -> Self {
        let streams = context::streams();
        let network = SimNetwork::new(streams, trace.clone(), options);
        Self { streams, network, trace }
    }

    /// Adds a machine with an empty disk and no process.
    pub fn host(&self, name: &str, ip: &str) -> Host {
        self.host_with(name, ip, Hardware::default())
    }

    pub fn host_with(&self, name: &str, ip: &str, hardware: Hardware) -> Host {
        let Hardware { disk: timing, link } = hardware;
        let executor = Handle::current();
        let node_id = executor.create_node().name(name).build().id();
        let disk = SimDisk::with_timing(name, self.streams, self.trace.clone(), timing);
        let machine = Arc::new(Machine {
            name: name.to_owned(),
            ip: ip.to_owned(),
            node: context::register(node_id, name),
            node_id,
            executor,
            disk,
            place: self.network.add_host(name, ip, link),
            network: self.network.clone(),
            trace: self.trace.clone(),
            process: Mutex::new(Process { program: None, status: Status::Down }),
        });
        let weak = Arc::downgrade(&machine);
        machine.disk.set_power_switch(move || switch_off(&weak));
        let (weak, disk) = (Arc::downgrade(&machine), machine.disk.clone());
        context::at_end(move || {
            if let Some(machine) = weak.upgrade() {
                Host { machine }.end(SimDisk::kill, Farewell::Closed);
            }
            // A member leaks its database after a storage failure. The database's file handle would keep all files of
            // the disk in memory for the rest of the campaign.
            disk.lose_everything();
        });
        Host { machine }
    }

    /// Enables memory measurement for all machines that are added after this call. The program's global allocator must
    /// be [`tracking_allocator::Allocator`].
    pub fn measure_memory(&self) {
        context::measure_memory();
    }

    pub fn streams(&self) -> Streams {
        branch::streams(self.streams)
    }

    /// Changes all random choices after the true time `at`. Each `number` gives different choices. This affects links,
    /// disks, members, the clocks of later machines, and later callers of [`Self::streams`].
    pub fn branch(&self, at: Duration, number: u64) {
        branch::set(nanos(at), number);
    }

    pub fn network(&self) -> &SimNetwork {
        &self.network
    }

    pub fn trace(&self) -> &Trace {
        &self.trace
    }

    /// Simulated time since the start of the run, free of any machine's clock drift and offset.
    pub fn true_time(&self) -> Duration {
        Duration::from_nanos(context::true_nanos())
    }

    /// The current time as reports show it.
    pub fn script_time(&self) -> Duration {
        self.trace().origin().elapsed(self.true_time())
    }

    /// Makes the run catch panics on machines from now on, instead of aborting. [`Self::first_panic`] returns the first
    /// one. The panicked task stops, and tasks that wait for it keep waiting. `teller` is called on the panicking
    /// thread and may return a better message, for example with the source location.
    pub fn keep_panics(&self, teller: fn() -> Option<String>) {
        context::keep_panics(teller);
    }

    /// Waits for the first panic that is caught on a machine (see [`Self::keep_panics`]). Only one task may wait.
    pub async fn first_panic(&self) -> Panic {
        poll_fn(context::poll_panic).await
    }

    /// Waits until the simulator's global time is `at`, measured from the start of the run.
    pub async fn until(&self, at: Duration) {
        Sleep::until_true(nanos(at)).await;
    }
}

fn switch_off(machine: &Weak<Machine>) {
    if let Some(machine) = machine.upgrade() {
        Host { machine }.power_loss();
    }
}

/// The disk and network handles that a process gets when it starts.
#[derive(Debug, Clone)]
pub struct Surroundings {
    pub disk: Mount,
    pub network: HostNetwork,
}

/// A handle to a simulated machine. Clones refer to the same machine.
#[derive(Debug, Clone)]
pub struct Host {
    machine: Arc<Machine>,
}

#[derive(Debug)]
struct Machine {
    name: String,
    ip: String,
    node: Arc<Node>,
    node_id: NodeId,
    executor: Handle,
    disk: SimDisk,
    place: HostNetwork,
    network: SimNetwork,
    trace: Trace,
    process: Mutex<Process>,
}

type Program = Arc<dyn Fn(Surroundings) -> BoxFuture<'static, ()> + Send + Sync>;

struct Process {
    program: Option<Program>,
    status: Status,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Status {
    Down,
    Running,
}

impl fmt::Debug for Process {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Process").field("status", &self.status).finish_non_exhaustive()
    }
}

impl Host {
    pub fn name(&self) -> &str {
        &self.machine.name
    }

    pub fn ip(&self) -> &str {
        &self.machine.ip
    }

    pub fn id(&self) -> HostId {
        self.machine.place.id()
    }

    /// The machine's disk, for fault injection and inspection.
    pub fn disk(&self) -> &SimDisk {
        &self.machine.disk
    }

    /// Whether the machine has a process, which may be paused.
    pub fn is_running(&self) -> bool {
        self.process().status == Status::Running
    }

    /// Starts `program` as the machine's process. The process ends with all its tasks when `program` returns.
    /// [`Self::restart`] runs the same program again.
    pub fn start<F>(&self, program: impl Fn(Surroundings) -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.process().program = Some(Arc::new(move |around| Box::pin(program(around))));
        self.restart();
    }

    /// Starts the last program again. No process may be running.
    pub fn restart(&self) {
        let machine = &self.machine;
        let mut process = self.process();
        assert!(process.status == Status::Down, "{} is running already", machine.name);
        process.status = Status::Running;
        let program = process.program.clone().expect("a host is started before it is restarted");
        drop(process);
        self.event("start");
        machine.network.host_up(machine.place.id());
        // Restart the madsim node, so that the previous process's tasks never run again.
        machine.executor.restart(machine.node_id);
        let around = Surroundings { disk: machine.disk.mount(), network: machine.place.clone() };
        let host = self.clone();
        self.spawn(async move {
            program(around).await;
            host.end(|disk| disk.kill(), Farewell::Closed);
        });
    }

    /// Spawns a task on this machine. The task belongs to the machine's process, or runs on its own if no process was
    /// started.
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future + Send + 'static,
        F::Output: Send + 'static,
    {
        let machine = &self.machine;
        let node = machine.executor.get_node(machine.node_id);
        let future = Caught::new(future, machine.node.account.clone());
        node.expect("a node lives as long as the executor").spawn(future)
    }

    /// Bytes that the machine's processes have allocated and not freed. `None` unless [`World::measure_memory`] enabled
    /// the measurement.
    pub fn live_bytes(&self) -> Option<u64> {
        // Removes finished tasks from the executor first, because their memory would still be counted.
        context::forget_tasks();
        self.machine.node.account.as_ref().map(Account::live)
    }

    /// Like [`Self::live_bytes`], but includes the freed bytes. This is a measure of the machine's work.
    pub fn allocated_bytes(&self) -> Option<u64> {
        self.machine.node.account.as_ref().map(Account::total)
    }

    /// Returns the machine's work so far, and resets its peak. `None` unless [`World::measure_memory`] enabled the
    /// measurement.
    pub fn take_usage(&self) -> Option<Usage> {
        context::forget_tasks();
        self.machine.node.account.as_ref().map(Account::take_usage)
    }

    /// Tells the machine's processes of a memory limit, and of how much they leave free. This needs
    /// [`World::measure_memory`]. Nothing enforces the limit, so compare it with [`Usage::peak_bytes`].
    pub fn limit_memory(&self, bytes: u64) {
        self.machine.node.memory_limit.set(bytes).expect("a machine has one memory limit");
    }

    /// The network interface for a process of this machine.
    pub fn network(&self) -> HostNetwork {
        self.machine.place.clone()
    }

    /// Kills the process. The machine keeps everything that the process has written, as after SIGKILL.
    pub fn kill(&self, farewell: Farewell) {
        self.event("kill");
        self.end(SimDisk::kill, farewell);
    }

    /// Cuts the power of the machine. Unsynced data may be lost. This also works without a running process.
    pub fn power_loss(&self) {
        self.event("power loss");
        self.end(SimDisk::power_loss, Farewell::Silent);
    }

    pub fn pause(&self) {
        self.event("pause");
        self.machine.executor.pause(self.machine.node_id);
    }

    pub fn resume(&self) {
        self.event("resume");
        self.machine.executor.resume(self.machine.node_id);
    }

    /// For the time `lasting`, lets pieces of blocking work start or end up to 64 ms late, as on a machine with too few
    /// processors. Other tasks overtake these pieces. Replaces an earlier call.
    pub fn preempt_for(&self, lasting: Duration) {
        let until = context::true_nanos().saturating_add(nanos(lasting));
        self.machine.node.preempted_until.store(until, Ordering::Relaxed);
    }

    /// Sets how many microseconds the machine's clock gains per second. With a negative value, it loses time.
    pub fn set_clock_drift(&self, ppm: i32) {
        let drift = u64::from(ppm.unsigned_abs()) << 1 | u64::from(ppm < 0);
        let fields = [("host", self.name().into()), ("drift", drift.into())];
        self.machine.trace.event("clock drift", &fields);
        self.machine.node.clock.set_drift(ppm);
    }

    /// Moves the wall clock forwards, or backwards if `nanos` is negative.
    pub fn step_wall_clock(&self, nanos: i64) {
        self.event("clock step");
        self.machine.node.clock.step_wall(nanos);
    }

    /// Sets the wall clock to the true time, as NTP would.
    pub fn set_wall_clock_right(&self) {
        self.event("clock set");
        self.machine.node.set_wall_clock_right();
    }

    fn end(&self, stop_disk: impl FnOnce(&SimDisk), farewell: Farewell) {
        let machine = &self.machine;
        stop_disk(&machine.disk);
        machine.node.ended_count.fetch_add(1, Ordering::Relaxed);
        machine.node.forget_blocking();
        let was = std::mem::replace(&mut self.process().status, Status::Down);
        machine.network.process_ended(machine.place.id(), farewell);
        if was == Status::Running {
            machine.executor.kill(machine.node_id);
        }
    }

    fn event(&self, kind: &'static str) {
        self.machine.trace.event(kind, &[("host", self.name().into())]);
    }

    fn process(&self) -> MutexGuard<'_, Process> {
        self.machine.process.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
