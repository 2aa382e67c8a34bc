//! Passes the calls of clients to a cluster, and holds the state of the faults.

mod anchors;
mod faults;
mod keep_alives;
mod recovery;
mod steps;
mod traffic;
mod unary;
mod watches;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use http::{Request, Response};
use tokio::sync::Notify;
use tonic::body::Body;

pub(crate) use self::faults::SCRATCH_KEY;
pub use self::steps::{Ongoing, Outcome};
use crate::{Monitor, Upstream};

/// The client and the member of a call. The checks treat the calls of one client as those of one program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ends {
    pub client: usize,
    /// Counted from 1; 0 if the member is unknown.
    pub member: usize,
}

/// Clones share the faults and the checks.
#[derive(Clone)]
pub struct Injector(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    /// Signals the beginning and the end of faults.
    changed: Notify,
}

#[derive(Default)]
struct State {
    monitor: Monitor,
    last_id: u64,
    anchors: anchors::Anchors,
    triggers: Vec<steps::Armed>,
    rules: BTreeMap<u64, unary::Rule>,
    watch_streams: BTreeMap<u64, watches::Control>,
    /// The number of active `drop-keep-alives` faults.
    keep_alive_faults: usize,
    held_keep_alives: u64,
    no_space_faults: usize,
    /// Whether the steps still wait for a condition.
    faults_are_held: bool,
    /// The time on the run's clock from which the times of steps count.
    faults_from: Duration,
    faults_are_over: bool,
}

impl State {
    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

impl Injector {
    pub fn new(monitor: Monitor) -> Self {
        let state = Mutex::new(State { monitor, ..State::default() });
        Self(Arc::new(Shared { state, changed: Notify::new() }))
    }

    /// Answers a client's gRPC call, usually with the response of `upstream`.
    pub fn relay(
        &self,
        ends: Ends,
        request: Request<Body>,
        upstream: &Upstream,
    ) -> BoxFuture<'static, Response<Body>> {
        self.relay_from(0, ends, request, upstream)
    }

    /// Like [`Self::relay`], for a client with several processes. The checks then know which of them holds a lock, or
    /// retries a write.
    pub fn relay_from(
        &self,
        process: u32,
        ends: Ends,
        request: Request<Body>,
        upstream: &Upstream,
    ) -> BoxFuture<'static, Response<Body>> {
        self.start_clock();
        let sender = self.monitor(|it| it.sender(process));
        let (this, upstream) = (self.clone(), upstream.clone());
        match request.uri().path() {
            "/etcdserverpb.Watch/Watch" => Box::pin(this.relay_watches(ends, request, upstream)),
            "/etcdserverpb.Lease/LeaseKeepAlive" => {
                Box::pin(this.relay_keep_alives(ends, request, upstream))
            }
            "/etcdserverpb.Maintenance/Snapshot"
            | "/v3electionpb.Election/Observe"
            | "/grpc.health.v1.Health/Watch" => upstream.send(request),
            _ => Box::pin(this.relay_unary(ends, sender, request, upstream)),
        }
    }

    /// Starts the clock of the run, unless it already runs. A client's first gRPC call also starts it.
    pub fn start_clock(&self) {
        if self.monitor(|it| it.journal.start_clock()) {
            self.0.changed.notify_waiters();
        }
    }

    pub fn monitor<T>(&self, work: impl FnOnce(&mut Monitor) -> T) -> T {
        work(&mut self.state().monitor)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let result = work(&mut self.state());
        self.0.changed.notify_waiters();
        result
    }

    async fn until(&self, holds: impl Fn(&State) -> bool) {
        loop {
            let changed = self.0.changed.notified();
            if holds(&self.state()) {
                return;
            }
            changed.await;
        }
    }
}
