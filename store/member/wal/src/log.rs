//! The handle through which other parts of the member use the log.

use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use detcd_runtime::{Disk, Runtime};
use openraft_rt::Watch;
use tokio::sync::{Mutex, oneshot};

use super::durable_offset::DurableEndReader;
use super::frame::{BODY_BYTES_MAX, entry_bytes};
use super::group_commit::{self, Shared};
use super::log_ids::Installed;
use super::meter::{LogMeter, MeteredDisk};
use super::queue::{Done, Op};
use super::read::Plan;
use super::recover::{identify, recover};
use super::state::State;
use super::writer::{self, Setting, Writer, Written};
use super::{Entry, Error, Identity, Options, Position, Recovered, Refusal};

/// Upper limit for `segment_bytes_max`. File offsets have 32 bits, and the limit leaves room for one large batch that
/// runs past the segment size.
const SEGMENT_BYTES_LIMIT: u64 = 1 << 30;
const PAYLOAD_BYTES_MAX: usize = BODY_BYTES_MAX - 64;

/// An open log. All clones refer to the same log, which stops when the last clone is dropped.
pub struct Log<R: Runtime> {
    handle: Arc<Handle<R>>,
}

struct Handle<R: Runtime> {
    shared: Arc<Shared<R>>,
    options: Options,
    meter: LogMeter,
    is_damaged: AtomicBool,
    /// The writing task. `None` after [`Log::stop`] has waited for its end.
    task: Mutex<Option<R::JoinHandle<()>>>,
}

impl<R: Runtime> Drop for Handle<R> {
    fn drop(&mut self) {
        self.shared.begin_stop();
    }
}

impl<R: Runtime> Clone for Log<R> {
    fn clone(&self) -> Self {
        Self { handle: self.handle.clone() }
    }
}

impl<R: Runtime> fmt::Debug for Log<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Log").field("last", &self.last()).finish_non_exhaustive()
    }
}

/// The outcome of a queued operation.
type Outcome = oneshot::Receiver<io::Result<()>>;

fn waiter() -> (Done, Outcome) {
    let (sender, receiver) = oneshot::channel();
    // The receiver may have stopped waiting.
    (Box::new(|outcome| drop(sender.send(outcome))), receiver)
}

fn vote_op(vote: Bytes) -> Result<Op, Refusal> {
    let bytes = vote.len();
    if bytes > PAYLOAD_BYTES_MAX {
        return Err(Refusal::TooLarge { bytes, bytes_max: PAYLOAD_BYTES_MAX });
    }
    Ok(Op::Vote(vote))
}

impl<R: Runtime> Log<R> {
    /// The cluster id and member id stored in the log on `disk`; `None` if there is no log.
    pub async fn identify(disk: Arc<dyn Disk>) -> Result<Option<Identity>, Error> {
        R::blocking(move || identify(&*disk)).await
    }

    /// Recovers the log of `identity` from `disk`, or creates an empty log. Starts the writing task. The returned
    /// content is durable.
    pub async fn open(
        disk: Arc<dyn Disk>,
        identity: Identity,
        mut options: Options,
    ) -> Result<(Self, Recovered), Error> {
        options.segment_bytes_max = options.segment_bytes_max.min(SEGMENT_BYTES_LIMIT);
        options.batch_bytes_max = options.batch_bytes_max.min(BODY_BYTES_MAX);
        let meter = LogMeter::default();
        let disk = Arc::new(MeteredDisk::<R>::new(disk, meter.clone()));
        let setting = Setting { disk, identity, options, random: R::random_u64 };
        let opening = setting.clone();
        let (state, recovered, writer) = R::blocking(move || open_blocking(&opening)).await?;
        let shared = Arc::new(Shared::new(state));
        let task = R::spawn(group_commit::run(shared.clone(), writer, setting));
        let handle = Handle {
            shared,
            options,
            meter,
            is_damaged: false.into(),
            task: Mutex::new(Some(task)),
        };
        Ok((Self { handle: Arc::new(handle) }, recovered))
    }

    /// Waits until a write or sync of the WAL fails, and returns the reason. openraft alone may miss the failure,
    /// because it does not wait for the result of every write.
    pub async fn failed(&self) -> String {
        self.handle.shared.failure.wait().await.clone()
    }

    /// Appends entries, which are readable when this returns. `done` is called, in append order, when they are durable
    /// or have failed. This call never blocks, so the caller must provide backpressure by waiting for `done` or for
    /// [`Log::room`].
    pub fn append(&self, entries: Vec<Entry>, done: impl FnOnce(io::Result<()>) + Send + 'static) {
        let refused = {
            let mut state = self.handle.shared.state();
            match check_append(&state, &entries) {
                Ok(()) => {
                    state.append(&entries);
                    enqueue_parts(
                        &mut state,
                        entries,
                        self.handle.options.batch_bytes_max,
                        Box::new(done),
                    );
                    None
                }
                Err(error) => Some((error, done)),
            }
        };
        match refused {
            None => self.handle.shared.wake.notify_one(),
            Some((error, done)) => done(Err(io::Error::other(error))),
        }
    }

    /// Waits until the queue is below its limit or the log is closed.
    pub async fn room(&self) {
        let shared = &self.handle.shared;
        loop {
            let drained = shared.drained.notified();
            {
                let state = shared.state();
                let full = state.queue.is_full(self.handle.options.queue_bytes_max);
                if !full || state.ended.is_some() {
                    return;
                }
            }
            drained.await;
        }
    }

    /// If entries wait for the disk, waits until it has completed one more batch, or the log is closed.
    pub async fn progress(&self) {
        let drained = self.handle.shared.drained.notified();
        let is_waiting = {
            let state = self.handle.shared.state();
            state.ended.is_none() && state.durable() < state.log_ids.last().map(|last| last.index)
        };
        if is_waiting {
            drained.await;
        }
    }

    /// Stores the vote durably.
    pub async fn save_vote(&self, vote: Bytes) -> Result<(), Error> {
        self.submit(|_| vote_op(vote)).await
    }

    /// Queues the vote. `done` is called when it is durable.
    pub fn queue_vote(
        &self,
        vote: Bytes,
        done: impl FnOnce(io::Result<()>) + Send + 'static,
    ) -> Result<(), Error> {
        self.queue(|_| vote_op(vote), Box::new(done))
    }

    /// Advances the commit index. It becomes durable with the next write, or when the log stops.
    pub fn save_committed(&self, position: Option<Position>) {
        if let Some(position) = position {
            self.handle.shared.state().commit(position);
        }
    }

    /// Drops all entries after `last`. The truncation is durable when this returns, and before any entry that is
    /// appended later. Nothing happens if `last` is beyond the end of the log.
    pub async fn truncate_after(&self, last: Option<Position>) -> Result<(), Error> {
        self.submit(|state| {
            Ok(match state.log_ids.truncate(last)? {
                Some(keep) => {
                    state.truncated(keep);
                    Op::Truncate(last)
                }
                None => Op::Append(Vec::new()),
            })
        })
        .await
    }

    /// Drops the entries up to and including `upto` immediately. The returned future resolves once the purge is
    /// durable; until then, a crash may bring the entries back. Disk space is freed later, in whole segments.
    pub fn purge(&self, upto: Position) -> impl Future<Output = Result<(), Error>> + Send {
        let (done, outcome) = waiter();
        let queued = self.queue(
            |state| {
                Ok(if state.log_ids.purge(upto)? {
                    state.purged();
                    Op::Purge(upto)
                } else {
                    Op::Append(Vec::new())
                })
            },
            done,
        );
        async move {
            queued?;
            self.written(outcome).await
        }
    }

    /// Adjusts the log to an installed snapshot that ends at `upto` and is already durable. If the log contains `upto`,
    /// only the entries up to it are dropped. If not, all entries are dropped, and the next entry must follow `upto`.
    /// The change is durable when this returns.
    pub async fn install(&self, upto: Position) -> Result<(), Error> {
        self.submit(|state| {
            Ok(match state.log_ids.install(upto)? {
                Installed::Nothing => Op::Append(Vec::new()),
                Installed::Purged => {
                    state.purged();
                    Op::Purge(upto)
                }
                Installed::Reset => {
                    state.reset();
                    Op::Install(upto)
                }
            })
        })
        .await
    }

    /// Returns the entries of `range` in order, with at most `bytes_max` bytes of payload, but at least one entry. The
    /// result is empty if `range` begins after the end of the log. Purged entries are an error.
    pub async fn read(&self, range: Range<u64>, bytes_max: usize) -> Result<Vec<Entry>, Error> {
        let plan = {
            let state = self.handle.shared.state();
            state.check_open()?;
            Plan::new(&state, range, bytes_max)?
        };
        let read =
            if plan.is_cached() { plan.fetch() } else { R::blocking(move || plan.fetch()).await };
        if let Err(Error::Corrupt { .. } | Error::Io { .. }) = read {
            self.handle.is_damaged.store(true, Ordering::Relaxed);
        }
        read
    }

    /// Whether a read has found a damaged or unreadable entry.
    pub fn is_damaged(&self) -> bool {
        self.handle.is_damaged.load(Ordering::Relaxed)
    }

    /// The position of the last entry. If all entries were purged, the position of the last purged one.
    pub fn last(&self) -> Option<Position> {
        self.handle.shared.state().log_ids.last()
    }

    /// The last purged position.
    pub fn purged(&self) -> Option<Position> {
        self.handle.shared.state().log_ids.purged()
    }

    pub fn options(&self) -> Options {
        self.handle.options
    }

    pub fn meter(&self) -> &LogMeter {
        &self.handle.meter
    }

    /// The index of the last entry that lies before the newest `count` full segments.
    pub fn last_before_segments(&self, count: u64) -> Option<u64> {
        self.handle.shared.state().locations.last_before_segments(count)
    }

    /// Number of segment files.
    pub fn segments(&self) -> usize {
        self.handle.shared.state().segments.len()
    }

    /// The index of the last readable entry that is durable. It decreases when entries are truncated.
    pub fn durable(&self) -> Option<u64> {
        self.handle.shared.state().durable()
    }

    /// Returns a handle that reports the file offset up to which the log is durable. Later data was never acknowledged.
    pub fn reached(&self) -> DurableEndReader {
        self.handle.shared.state().reached.clone()
    }

    /// Returns a receiver that is notified when [`Log::durable`] changes.
    pub fn watch_durable(&self) -> <R::Watch as Watch>::Receiver<Option<u64>> {
        self.handle.shared.state().subscribe()
    }

    /// Writes all queued operations and the commit index, and ends the writing task. Later reads and writes fail.
    pub async fn stop(&self) {
        self.handle.shared.begin_stop();
        let mut task = self.handle.task.lock().await;
        if let Some(task) = task.take() {
            // Ignore the join error: if the task panicked, it has already marked the log as failed.
            let _ended = task.await;
        }
    }

    async fn submit(
        &self,
        decide: impl FnOnce(&mut State<R>) -> Result<Op, Refusal>,
    ) -> Result<(), Error> {
        let (done, outcome) = waiter();
        self.queue(decide, done)?;
        self.written(outcome).await
    }

    /// Lets `decide` validate a request and build its operation, then queues that operation. Both steps happen under
    /// one lock, so operations are written in the order in which they were validated.
    fn queue(
        &self,
        decide: impl FnOnce(&mut State<R>) -> Result<Op, Refusal>,
        done: Done,
    ) -> Result<(), Error> {
        let shared = &self.handle.shared;
        {
            let mut state = shared.state();
            state.check_open()?;
            let op = decide(&mut state)?;
            state.queue.push(op, done);
        }
        shared.wake.notify_one();
        Ok(())
    }

    /// Waits until a queued operation is durable.
    async fn written(&self, outcome: Outcome) -> Result<(), Error> {
        match outcome.await {
            Ok(Ok(())) => Ok(()),
            // The log is marked as failed before any waiter is notified, so the state already contains the reason.
            Ok(Err(_)) | Err(_) => self.handle.shared.state().check_open().and(Err(Error::Stopped)),
        }
    }
}

fn check_append<R: Runtime>(state: &State<R>, entries: &[Entry]) -> Result<(), Error> {
    state.check_open()?;
    let largest = entries.iter().map(|entry| entry.payload.len()).max().unwrap_or(0);
    if largest > PAYLOAD_BYTES_MAX {
        let (bytes, bytes_max) = (largest, PAYLOAD_BYTES_MAX);
        return Err(Refusal::TooLarge { bytes, bytes_max }.into());
    }
    state.log_ids.check_append(entries.iter().map(|entry| entry.position))?;
    Ok(())
}

/// Splits `entries` into appends of at most `bytes_max` bytes, so that each fits into one write batch, and queues them.
/// `done` is called when the last append is durable or has failed.
fn enqueue_parts<R: Runtime>(
    state: &mut State<R>,
    entries: Vec<Entry>,
    bytes_max: usize,
    done: Done,
) {
    let mut part = Vec::new();
    let mut part_bytes = 0;
    for entry in entries {
        let bytes = entry_bytes(entry.payload.len());
        if !part.is_empty() && part_bytes + bytes > bytes_max {
            state.queue.push(Op::Append(std::mem::take(&mut part)), Box::new(drop));
            part_bytes = 0;
        }
        part_bytes += bytes;
        part.push(entry);
    }
    state.queue.push(Op::Append(part), done);
}

fn open_blocking<R: Runtime>(setting: &Setting) -> Result<(State<R>, Recovered, Writer), Error> {
    let recovery = recover(&setting.disk, setting.identity, &setting.options)?;
    let log_ids = &recovery.replay.log_ids;
    let recovered = Recovered {
        vote: recovery.replay.vote.clone(),
        committed: log_ids.reliable_committed(),
        purged: log_ids.purged(),
        last: log_ids.last(),
        torn_tail_bytes: recovery.torn_tail_bytes,
    };
    let written = Written {
        vote: recovered.vote.clone(),
        committed: log_ids.committed(),
        purged: log_ids.purged(),
        last: log_ids.last(),
    };
    let writer = match recovery.tail.clone() {
        Some((segment, tail)) => Writer::resume(setting.clone(), segment, tail, written),
        None => Writer::begin(setting.clone())?,
    };
    let mut state = State::new(recovery);
    state.reached.set(writer.reach());
    let segment = writer.segment().clone();
    state.segments.insert(segment.sequence, segment);
    // Delete segment files that hold only purged entries. A crash may have interrupted their deletion.
    while let Some(empty) = state.take_empty_segment(writer.segment().sequence) {
        writer::remove(setting.disk.as_ref(), &empty)?;
    }
    Ok((state, recovered, writer))
}
