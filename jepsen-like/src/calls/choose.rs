//! Chooses a caller's next request, with the model as a guide.
//!
//! Most random requests fail at the first check, so a caller usually draws until the model accepts one. Often it then
//! changes a single field. It prefers the change whose outcome has been rarest so far, which finds the edges of rules.

use std::iter::repeat_with;

use bytes::Bytes;
use prost::Message;
use prost_reflect::{DynamicMessage, MethodDescriptor};

use super::caller::{Caller, ROOT};
use super::generate::{Focus, Generator, draw_grant, usable_grants};
use super::methods::{self, METHODS};
use super::{Calls, Limits, Log, Prediction};
use crate::dice::Dice;
use crate::model::{Command, Requester, Store};
use crate::workload::World;

/// A caller chooses among at most this many requests.
pub(super) const DRAFTS_MAX: usize = 8;
/// With fewer usable permissions than this, callers prefer to grant some.
const GRANTS_MIN: usize = 3;

/// A method, its encoded request, and the user who should send it.
pub(super) type Draft = (&'static MethodDescriptor, Bytes, Option<String>);

/// What the drafts for one call have in common.
struct Intent {
    method: &'static MethodDescriptor,
    focus: Focus,
    user: Option<String>,
}

/// Draws requests that suit the state of `log`.
pub(super) struct Chooser<'a, L> {
    pub(super) log: &'a L,
    pub(super) calls: &'a Calls,
    /// `None` if the store has no other clients.
    pub(super) limits: Option<Limits>,
}

impl<W: World, L: Log> Caller<W, L> {
    pub(super) fn chooser(&self) -> Chooser<'_, L> {
        Chooser { log: &self.log, calls: &self.calls, limits: Some(self.limits) }
    }

    /// Each run has its own favourite services and methods, and omits some others.
    pub(super) fn weights(&self) -> Vec<u64> {
        let mut dice = self.machine.dice("weights of methods");
        let weight = |method: &MethodDescriptor| {
            let usual = match (method.parent_service().name(), method.name()) {
                (_, "Watch" | "Observe") => 0,
                (_, "Put" | "Txn" | "Range") => 40,
                (_, "RoleGrantPermission" | "DeleteRange" | "RangeStream") => 16,
                (_, "Compact" | "UserGrantRole" | "UserAdd" | "RoleAdd" | "AuthEnable") => 6,
                ("Lease", _) => 6,
                ("Auth" | "Lock" | "Election", _) | (_, "Alarm") => 3,
                _ => 1,
            };
            let of_service = *self.machine.dice(method.parent_service().name()).pick(&[1, 1, 4]);
            usual * of_service * dice.pick(&[0, 1, 1, 1, 1, 4]) + u64::from(method.name() == "Put")
        };
        METHODS.iter().map(weight).collect()
    }
}

impl<L: Log> Chooser<'_, L> {
    pub(super) fn draw(&self, weights: &[u64], dice: &mut Dice) -> Draft {
        if dice.percent(20) {
            // The repetition of an older call often reverses a later one.
            let (recorded, span) = (self.calls.lock(), *dice.pick(&[6, 6, 60]));
            let earlier = recorded.calls.iter().rev().nth(dice.index(span));
            if let Some(call) = earlier {
                let user = call.credential.user().filter(|_| dice.percent(50)).map(String::from);
                let any_user = || self.log.look(|store| draw_grant(store, None, dice).user);
                return (call.method, call.request.clone(), user.or_else(any_user));
            }
        }
        loop {
            let method = match self.log.look(remedy).filter(|_| dice.percent(35)) {
                Some(names) => methods::named(dice.pick::<&str>(names)),
                None => &METHODS[dice.weighted(weights)],
            };
            if let Some(draft) = self.draw_for(method, None, dice) {
                return draft;
            }
        }
    }

    /// Draws the user, unless there is a `sender`. `None` if the caller should try again.
    pub(super) fn draw_for(
        &self,
        method: &'static MethodDescriptor,
        sender: Option<&str>,
        dice: &mut Dice,
    ) -> Option<Draft> {
        let focus = Focus::of(self.log.look(|store| draw_grant(store, sender, dice)));
        let user = sender.map(String::from).or_else(|| draw_user(method, &focus, dice));
        let intent = Intent { method, user, focus };
        let request = match dice.weighted(&[20, 45, 35]) {
            0 => self.any_request(&intent, dice),
            1 => self.accepted_request(&intent, dice)?,
            _ => self.variation(&intent, &self.accepted_request(&intent, dice)?, dice),
        };
        self.admit(intent, request)
    }

    /// Draws any request with this focus.
    pub(super) fn draw_about(
        &self,
        method: &'static MethodDescriptor,
        focus: &Focus,
        dice: &mut Dice,
    ) -> Option<Draft> {
        let intent = Intent { method, user: draw_user(method, focus, dice), focus: focus.clone() };
        let request = self.any_request(&intent, dice);
        self.admit(intent, request)
    }

    fn admit(&self, intent: Intent, mut request: DynamicMessage) -> Option<Draft> {
        let is_admitted = self.limits.is_none_or(|it| it.admit(intent.method, &mut request));
        is_admitted.then(|| (intent.method, request.encode_to_vec().into(), intent.user))
    }

    fn any_request(&self, intent: &Intent, dice: &mut Dice) -> DynamicMessage {
        self.log.look(|store| Generator::new(store, &intent.focus, dice).request(intent.method))
    }

    fn accepted_request(&self, intent: &Intent, dice: &mut Dice) -> Option<DynamicMessage> {
        let draft = || {
            let request = self.any_request(intent, dice);
            // Requests without an effect are accepted more easily, and would crowd out the others.
            let is_kept = self.predict(intent, &request).is_ok_and(|it| it || dice.percent(50));
            is_kept.then_some(request)
        };
        repeat_with(draft).take(DRAFTS_MAX).flatten().next()
    }

    fn variation(&self, intent: &Intent, base: &DynamicMessage, dice: &mut Dice) -> DynamicMessage {
        let draft = || {
            let (mut request, focus) = (base.clone(), &intent.focus);
            let field =
                self.log.look(|store| Generator::new(store, focus, dice).vary(&mut request));
            let outcome = self.predict(intent, &request).map_err(|error| error.message());
            ((intent.method.name(), field, outcome), request)
        };
        let drafts = Vec::from_iter(repeat_with(draft).take(DRAFTS_MAX));
        let counts = &mut self.calls.lock().variations;
        let rarest = drafts.into_iter().min_by_key(|(kind, _)| counts.get(kind).copied());
        let (kind, request) = rarest.expect("there are drafts");
        *counts.entry(kind).or_default() += 1;
        request
    }

    fn predict(&self, intent: &Intent, request: &DynamicMessage) -> Prediction {
        let by = intent.user.as_deref().map_or(Requester::Anonymous, Requester::user);
        let (method, request) = (intent.method.name(), request.encode_to_vec().into());
        self.log.predict(&[Command { method, request, by }])
    }
}

fn draw_user(method: &MethodDescriptor, focus: &Focus, dice: &mut Dice) -> Option<String> {
    let is_for_all =
        ["KV", "Lease", "Watch", "Lock", "Election"].contains(&method.parent_service().name());
    let user = match dice.weighted(&[if is_for_all { 4 } else { 150 }, 15, 1]) {
        0 => ROOT,
        1 => focus.grant.user.as_deref().unwrap_or(ROOT),
        _ => return None,
    };
    Some(user.to_owned())
}

/// An alarm, or a lack of permissions, makes the store refuse most calls. Returns the methods that end this.
fn remedy(store: &Store) -> Option<&'static [&'static str]> {
    if !store.tables.alarms.is_empty() {
        return Some(&["Alarm"]);
    }
    lacks_grants(store).then_some(&["RoleGrantPermission", "UserGrantRole", "UserAdd"])
}

pub(super) fn lacks_grants(store: &Store) -> bool {
    store.tables.accounts.is_enabled && usable_grants(store).len() < GRANTS_MIN
}
