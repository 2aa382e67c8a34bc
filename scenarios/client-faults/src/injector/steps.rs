//! Runs a step: waits for its trigger, begins its fault, and ends the fault.

use std::future::ready;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::{Injector, State};
use crate::call::Call;
use crate::{Condition, Filter, Trigger};

const CONDITION_POLL: Duration = Duration::from_millis(10);

/// The error says why a fault had no effect.
pub type Outcome<T = ()> = Result<T, String>;

/// A fault that has begun.
pub struct Ongoing {
    /// The fault lies in wait until this future completes.
    pub(super) onset: Option<BoxFuture<'static, ()>>,
    due: BoxFuture<'static, ()>,
    end: BoxFuture<'static, Outcome>,
}

impl Ongoing {
    /// `end` runs when `due` completes, or when the time for faults is over.
    pub fn new(
        due: impl Future<Output = ()> + Send + 'static,
        end: impl Future<Output = Outcome> + Send + 'static,
    ) -> Self {
        Self { onset: None, due: due.boxed(), end: end.boxed() }
    }

    /// A fault without a duration.
    pub fn done() -> Self {
        Self::new(ready(()), ready(Ok(())))
    }
}

/// The call that triggered a step waits until this value is dropped.
type Hold = oneshot::Sender<()>;

pub(super) struct Armed {
    phase: Phase,
    filter: Filter,
    remaining: u32,
    fire: oneshot::Sender<Hold>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Request,
    Reply,
}

impl State {
    /// The time is read under the lock, so no reply can be later.
    fn note_beginning(&mut self, step: &str) {
        self.anchors.began(step, self.monitor.journal.now());
    }

    fn has_begun(&self) -> bool {
        self.monitor.journal.has_started() && !self.faults_are_held
    }
}

impl Injector {
    /// Arms the trigger at once. The returned future polls `begin` when the trigger fires, and completes when the
    /// fault has ended. The fault ends at the time `limit` at the latest.
    pub fn step(
        &self,
        trigger: &Trigger,
        text: &str,
        limit: Option<Duration>,
        begin: BoxFuture<'static, Outcome<Ongoing>>,
    ) -> BoxFuture<'static, Outcome> {
        self.delayed_step((trigger, Duration::ZERO), text, limit, begin)
    }

    /// Describes when the step `text` began, as a trigger such as `after 3rd put wait 40ms`.
    pub fn anchor(&self, text: &str) -> Option<String> {
        self.state().anchors.of_steps.get(text).cloned()
    }

    /// Like [`Self::step`], but the fault begins `wait` after the trigger. The triggering call is not held back.
    pub fn delayed_step(
        &self,
        (trigger, wait): (&Trigger, Duration),
        text: &str,
        limit: Option<Duration>,
        begin: BoxFuture<'static, Outcome<Ongoing>>,
    ) -> BoxFuture<'static, Outcome> {
        let (this, text, mut fired) = (self.clone(), text.to_owned(), self.arm(trigger));
        if !wait.is_zero() {
            fired = fired.then(move |_| sleep(wait)).map(|()| None).boxed();
        }
        Box::pin(async move {
            let hold = tokio::select! {
                biased;
                hold = fired => hold,
                () = this.deadline(limit) => return Err("its trigger did not fire".to_owned()),
            };
            this.state().note_beginning(&text);
            let record = || this.monitor(|it| it.journal.begin_fault(text.clone()));
            let mut id = record();
            let begun = begin.await;
            drop(hold);
            let outcome = match begun {
                Ok(Ongoing { onset, due, end }) => {
                    let due = async {
                        if let Some(onset) = onset {
                            this.monitor(|it| it.journal.end_fault(id, false));
                            onset.await;
                            id = record();
                        }
                        due.await;
                    };
                    tokio::select! {
                        biased;
                        () = due => {}
                        () = this.deadline(limit) => {}
                    }
                    end.await
                }
                Err(reason) => Err(reason),
            };
            this.monitor(|it| it.journal.end_fault(id, outcome.is_ok()));
            outcome
        })
    }

    /// Delays all steps until `condition` is true. The caller must poll the returned future. Triggers count their times
    /// and calls from the moment at which it completes.
    pub fn hold_until(&self, condition: Condition) -> BoxFuture<'static, ()> {
        self.state().faults_are_held = true;
        let this = self.clone();
        Box::pin(async move {
            while this.monitor(|it| it.check(&condition).is_err()) {
                sleep(CONDITION_POLL).await;
            }
            this.change(|state| {
                (state.faults_are_held, state.faults_from) = (false, state.monitor.journal.now());
            });
        })
    }

    /// Whether the clock runs, and no condition holds the steps back.
    pub fn has_begun(&self) -> bool {
        self.state().has_begun()
    }

    /// Waits until the steps of `time` are due.
    pub async fn sleep_until(&self, time: Duration) {
        self.until(State::has_begun).await;
        let time = time.saturating_add(self.state().faults_from);
        let remaining = time.saturating_sub(self.monitor(|it| it.journal.now()));
        if !remaining.is_zero() {
            sleep(remaining).await;
        }
    }

    /// Ends all steps before their limits.
    pub fn end_faults(&self) {
        self.change(|state| state.faults_are_over = true);
    }

    pub(super) async fn deadline(&self, limit: Option<Duration>) {
        tokio::select! {
            biased;
            () = self.until(|state| state.faults_are_over) => {}
            () = self.sleep_until(limit.unwrap_or_default()), if limit.is_some() => {}
        }
    }

    fn arm(&self, trigger: &Trigger) -> BoxFuture<'static, Option<Hold>> {
        let (phase, remaining, filter) = match trigger.clone() {
            Trigger::At(time) => {
                let this = self.clone();
                return async move { this.sleep_until(time).await }.map(|()| None).boxed();
            }
            Trigger::On(number, filter) => (Phase::Request, number, filter),
            Trigger::After(number, filter) => (Phase::Reply, number, filter),
        };
        let (fire, fired) = oneshot::channel();
        self.state().triggers.push(Armed { phase, filter, remaining, fire });
        fired.map(Result::ok).boxed()
    }

    /// Fires the triggers of this call, and waits until their faults have begun.
    pub(super) async fn fire(&self, phase: Phase, call: &Call) {
        if !self.has_begun() {
            return;
        }
        if phase == Phase::Reply {
            let State { anchors, monitor, .. } = &mut *self.state();
            anchors.replied(call, monitor.journal.now());
        }
        let is_due = |it: &mut Armed| {
            let counts = it.phase == phase && it.filter.matches(call);
            it.remaining = it.remaining.saturating_sub(counts.into());
            it.remaining == 0
        };
        let due: Vec<Armed> = self.state().triggers.extract_if(.., is_due).collect();
        let fire = |armed: Armed| {
            let (hold, released) = oneshot::channel();
            _ = armed.fire.send(hold);
            released
        };
        for released in due.into_iter().map(fire).collect::<Vec<_>>() {
            _ = released.await;
        }
    }
}
