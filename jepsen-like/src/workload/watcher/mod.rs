//! Clients that watch keys, and resume after their stream breaks.
//!
//! A watcher has one gRPC stream with a few watches. A stream ends because of a fault, or because the watcher closes it
//! at a random time. The watcher then resumes its watches on a new stream, usually to another member.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{
    WatchCancelRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::login::{Login, authenticate, client};
use super::world::{WINDOW_BYTES, World};
use super::{Endpoints, Recorder, StopSign, etcd_bugs};
use crate::dice::Dice;
use crate::history::{ClientId, WatchId};

use self::watch::Watch;

mod watch;

/// Time limit for opening a stream.
const OPEN_PATIENCE: Duration = Duration::from_secs(2);
/// Each failed login doubles the pause and the time limit, at most this many times. A login that misses its deadline is
/// still written to the log, so constant times could keep a slow cluster overloaded for ever.
const LOGIN_DOUBLINGS_MAX: u32 = 4;
/// How long a watcher waits for a response before it acts on its own, for example by requesting progress.
const TICK: Duration = Duration::from_millis(100);
/// The HTTP/2 flow-control window of a watcher that deliberately reads slowly.
const SLOW_WINDOW_BYTES: u32 = 2 << 10;
/// How long a slow watcher keeps its small flow-control window after it is told to catch up. It then reconnects with a
/// normal window, because the small one allows less than 1 MB/s, which is too slow for large values.
const NARROW_PATIENCE: Duration = Duration::from_secs(10);
/// The reason recorded when a slow watcher closes its stream to get a larger flow-control window.
const NO_ROOM: &str = "there is no room for what is left";
/// A watcher abandons a stream after this many `TICK`s without a response. The limit doubles with each abandoned
/// stream, up to `SILENT_TICKS_MAX`.
const SILENT_TICKS: u32 = 30;
const SILENT_TICKS_MAX: u32 = 8 * SILENT_TICKS;
/// The recorded reason for abandoning a silent stream.
const SILENT: &str = "the stream is silent";

/// The next revision that each watch expects. Clones share the data.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    next: Arc<Mutex<BTreeMap<WatchId, i64>>>,
}

impl Progress {
    /// Returns the watches that have not received everything up to `revision`, each with the next revision it expects.
    pub fn behind(&self, revision: i64) -> Vec<(WatchId, i64)> {
        let behind = |(id, next): (&WatchId, &i64)| (*next <= revision).then_some((*id, *next));
        self.lock().iter().filter_map(behind).collect()
    }

    fn set(&self, watch: WatchId, next: i64) {
        self.lock().insert(watch, next);
    }

    fn forget(&self, watch: WatchId) {
        self.lock().remove(&watch);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<WatchId, i64>> {
        self.next.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// How a watcher uses its stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatcherMode {
    /// The watcher has a few random watches.
    Ordinary,
    /// The watcher has many watches and a small flow-control window. It stops reading for long
    /// periods.
    Slow,
    /// The watcher has one watch of all keys from the beginning of the history. Real servers do not
    /// report which entries they apply, so only such a watch shows what every revision changed.
    Complete,
}

#[derive(Debug)]
pub struct Watcher<W: World> {
    pub machine: W,
    pub recorder: Recorder,
    /// The watcher's number, which seeds its random choices.
    pub number: usize,
    pub members: Endpoints,
    pub keys: usize,
    pub progress: Progress,
    /// Tells the watcher to catch up for the final checks. It then stops its random actions and
    /// keeps requesting progress notifications.
    pub hurry: StopSign,
    pub stop: StopSign,
    pub login: Option<Login>,
    pub habit: WatcherMode,
}

struct Connection {
    member: usize,
    /// Whether the flow-control window is small.
    is_narrow: bool,
    requests: mpsc::Sender<WatchRequest>,
    responses: Streaming<WatchResponse>,
}

impl<W: World> Watcher<W> {
    /// Watches until `stop` is raised.
    pub async fn run(self) {
        let client = self.recorder.new_client();
        let mut watches: Vec<Watch> = Vec::new();
        let mut is_narrow = self.habit == WatcherMode::Slow;
        let (mut silent_ticks_max, mut failed_logins) = (SILENT_TICKS, 0);
        if self.habit == WatcherMode::Complete {
            self.recorder.knowledge(|known| known.watched = Some(known.compacted));
        }
        for count in 0_u64.. {
            let name = format!("watcher {} stream {count}", self.number);
            let mut dice = self.machine.dice(&name);
            if self.stop.is_raised() {
                return;
            }
            self.plan_watches(&mut watches, client, &mut dice);
            let member = self.members.pick(&mut dice);
            let opening = self.open(member, is_narrow, &mut watches, &mut failed_logins, &mut dice);
            let Some(connection) = opening.await else {
                self.machine.sleep(dice.millis(50..=300) * backoff(failed_logins)).await;
                continue;
            };
            let reason = self.follow(connection, &mut watches, silent_ticks_max, &mut dice).await;
            is_narrow &= reason != NO_ROOM;
            if reason == SILENT {
                // Wait longer on the next stream, because a large message may take long on a slow
                // link.
                silent_ticks_max = (2 * silent_ticks_max).min(SILENT_TICKS_MAX);
                is_narrow &= !self.hurry.is_raised();
            }
            for watch in &mut watches {
                watch.broken(&reason);
            }
            watches.retain(|watch| !watch.is_over());
            // Pause before reconnecting, to avoid a busy loop if the store refuses every stream at once.
            self.machine.sleep(dice.millis(1..=50)).await;
        }
    }

    /// Adds new watches until there are as many as this kind of watcher needs.
    fn plan_watches(&self, watches: &mut Vec<Watch>, client: ClientId, dice: &mut Dice) {
        let wanted = match self.habit {
            WatcherMode::Ordinary => 1 + dice.index(3),
            WatcherMode::Slow => 4 + dice.index(9),
            WatcherMode::Complete => 1,
        };
        while watches.len() < wanted {
            watches.push(match self.habit {
                WatcherMode::Ordinary | WatcherMode::Slow => {
                    Watch::draw(&self.recorder, client, self.keys, &self.progress, dice)
                }
                WatcherMode::Complete => {
                    Watch::of_everything(&self.recorder, client, &self.progress)
                }
            });
        }
    }

    /// Opens a stream and creates all watches on it.
    async fn open(
        &self,
        member: usize,
        is_narrow: bool,
        watches: &mut [Watch],
        failed_logins: &mut u32,
        dice: &mut Dice,
    ) -> Option<Connection> {
        let window = if is_narrow { SLOW_WINDOW_BYTES } else { WINDOW_BYTES };
        let channel = self.machine.connect(member, OPEN_PATIENCE, window).await?;
        let (requests, queue) = mpsc::channel(64);
        let own_ids = dice.percent(50);
        for (index, watch) in watches.iter_mut().enumerate() {
            let id = if own_ids { index as i64 + 1 } else { 0 };
            requests.try_send(watch.create(member, id)).ok()?;
        }
        let patience = OPEN_PATIENCE * backoff(*failed_logins);
        let token =
            authenticate(&self.machine, channel.clone(), self.login.as_ref(), patience).await;
        *failed_logins = if token.is_some() { 0 } else { *failed_logins + 1 };
        if token.is_none() {
            // Each login is a write, so slow machines need a longer pause.
            self.machine.sleep(self.machine.slack() * backoff(*failed_logins) / 4).await;
        }
        let mut client = client(channel, token?).watch();
        let opening = client.watch(ReceiverStream::new(queue));
        let response = self.machine.timeout(OPEN_PATIENCE, opening).await.ok()?.ok()?;
        Some(Connection { member, is_narrow, requests, responses: response.into_inner() })
    }

    /// Receives responses until the stream ends, and returns the reason.
    async fn follow(
        &self,
        mut connection: Connection,
        watches: &mut [Watch],
        silent_ticks_max: u32,
        dice: &mut Dice,
    ) -> String {
        let mut lifetime = dice.between(10..=120);
        let mut silent = 0;
        let mut hurried_at = None;
        loop {
            if self.stop.is_raised() {
                return "the client is done".to_owned();
            }
            if connection.is_narrow && self.hurry.is_raised() {
                let now = self.machine.elapsed();
                if now - *hurried_at.get_or_insert(now) >= NARROW_PATIENCE {
                    return NO_ROOM.to_owned();
                }
            }
            if self.habit == WatcherMode::Slow && !self.hurry.is_raised() && dice.percent(4) {
                self.pause(&connection, dice).await;
            }
            match self.machine.timeout(TICK, connection.responses.message()).await {
                Ok(Ok(Some(response))) => {
                    silent = 0;
                    if self.habit == WatcherMode::Complete
                        && let Some(kv) = response.events.last().and_then(|event| event.kv.as_ref())
                    {
                        self.recorder.knowledge(|known| known.watched = Some(kv.mod_revision));
                    }
                    if !route(watches, connection.member, response) {
                        return "a watch was refused".to_owned();
                    }
                    if watches.iter().all(Watch::is_over) {
                        return "all watches are over".to_owned();
                    }
                }
                Ok(Ok(None)) => return "the stream ended".to_owned(),
                Ok(Err(status)) => return status.message().to_owned(),
                Err(_elapsed) => {
                    silent += 1;
                    lifetime = lifetime.saturating_sub(1);
                    if silent > silent_ticks_max {
                        return SILENT.to_owned();
                    }
                    if lifetime == 0 && !self.hurry.is_raised() {
                        return "the client moves on".to_owned();
                    }
                    if !self.speak(&connection, watches, dice) {
                        return "the stream takes no requests".to_owned();
                    }
                }
            }
        }
    }

    /// Stops reading responses for a random time, but keeps requesting progress notifications.
    async fn pause(&self, connection: &Connection, dice: &mut Dice) {
        for _ in 0..dice.between(1..=4) {
            self.machine.sleep(dice.millis(50..=1_200)).await;
            if !self.may_request_progress() {
                continue;
            }
            let union = RequestUnion::ProgressRequest(WatchProgressRequest {});
            let request = WatchRequest { request_union: Some(union) };
            // If the stream is broken, the next read reports the error.
            connection.requests.try_send(request).ok();
        }
        self.machine.sleep(dice.millis(50..=1_200)).await;
    }

    fn may_request_progress(&self) -> bool {
        self.recorder.avoided_etcd().is_none_or(etcd_bugs::reports_progress_in_order)
    }

    /// Requests progress or cancels a watch at random. Returns false if the stream is broken.
    fn speak(&self, connection: &Connection, watches: &mut [Watch], dice: &mut Dice) -> bool {
        let send = |union| {
            let request = WatchRequest { request_union: Some(union) };
            connection.requests.try_send(request).is_ok()
        };
        if self.hurry.is_raised() || (dice.percent(15) && self.may_request_progress()) {
            return send(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        }
        if self.habit != WatcherMode::Complete && dice.percent(2) {
            let place = dice.index(watches.len());
            if let Some(watch_id) = watches[place].cancel() {
                return send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
            }
        }
        true
    }
}

fn backoff(failed_logins: u32) -> u32 {
    1 << failed_logins.min(LOGIN_DOUBLINGS_MAX)
}

/// Passes a response to its watch. Returns false if the store refused a watch.
fn route(watches: &mut [Watch], member: usize, response: WatchResponse) -> bool {
    let id = response.watch_id;
    if response.created {
        // The server confirms watches in request order, so the response belongs to the first matching unconfirmed
        // watch.
        let waiting = watches.iter_mut().find(|watch| watch.is_waiting(id));
        return match waiting {
            Some(watch) if id >= 0 => {
                watch.confirmed(member, response);
                true
            }
            _ => false,
        };
    }
    if id < 0 && !response.events.is_empty() {
        watches.iter_mut().for_each(|watch| watch.abort("its stream got events for no watch"));
        return true;
    }
    if id < 0 {
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        watches.iter_mut().for_each(|watch| watch.progressed(revision));
        return !response.canceled;
    }
    // Ignore unknown ids, because events may still arrive after a watch was cancelled.
    if let Some(watch) = watches.iter_mut().find(|watch| watch.has_id(id)) {
        watch.take(response);
    }
    true
}
