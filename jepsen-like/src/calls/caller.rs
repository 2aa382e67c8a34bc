//! A client that calls random methods as random users. It repeats calls, overlaps them, reads some answers slowly, and
//! abandons some.

use std::collections::BTreeMap;
use std::future::pending;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::{AuthenticateRequest, AuthenticateResponse};
use futures_util::StreamExt;
use futures_util::future::{join_all, select};
use futures_util::stream::FuturesUnordered;
use prost::Message;
use prost_reflect::MethodDescriptor;
use tonic::Status;

use super::check::command_of;
use super::record::{self, decode};
use super::{Call, Calls, Credential, Limits, Log, Token, health, methods, wire};
use crate::dice::Dice;
use crate::history::{Info, InfoKind, OpId, Refusal, RefusalKind, Request};
use crate::workload::{Channel, End, Endpoints, Recorder, StopSign, WINDOW_BYTES, World, end_of};

pub(super) const PATIENCE: Duration = Duration::from_millis(1_500);
const SHORT_PATIENCE: Duration = Duration::from_millis(250);
const GROUPS_PER_SWEEP: u64 = 150;
const GROUPS_PER_BULK_WRITE: u64 = 250;
/// A caller has at most this many groups of calls in flight.
const GROUPS_MAX: usize = 8;
const CONFLICTS_PERCENT: u64 = 25;
const PROBES_PERCENT: u64 = 8;
const SLOW_PERCENT: u64 = 8;
/// A few keys fill this window, so the state can change while a member sends an answer.
const SLOW_WINDOW_BYTES: u32 = 100;
pub(super) const ROOT: &str = "root";

#[derive(Debug, Clone)]
pub struct Caller<W: World, L> {
    pub machine: W,
    pub log: L,
    pub calls: Calls,
    pub recorder: Recorder,
    pub members: Endpoints,
    pub limits: Limits,
    /// The user that the machine's TLS certificate names.
    pub certificate: Option<&'static str>,
}

/// A caller's way to one member.
#[derive(Debug, Clone)]
pub(super) struct Route<C> {
    pub(super) member: usize,
    pub(super) channel: C,
    is_slow: bool,
}

/// A caller's channel to each member.
pub(super) struct Channels<W: World>(Mutex<BTreeMap<usize, W::Channel>>);

impl<W: World> Channels<W> {
    /// `None` without an open channel.
    pub(super) fn route(&self, member: usize) -> Option<Route<W::Channel>> {
        let channel = self.lock().get(&member).filter(|channel| !channel.is_closed())?.clone();
        Some(Route { member, channel, is_slow: false })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<usize, W::Channel>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<W: World, L: Log> Caller<W, L> {
    /// Sends calls until `stop` is raised. `pace` is the mean pause between two groups of calls. A group does not wait
    /// for earlier ones, or few calls would be sent during a fault. `is_sent` selects groups by their numbers, from 0.
    pub async fn call(
        self,
        name: String,
        pace: Duration,
        stop: StopSign,
        is_sent: impl Fn(u64) -> bool,
    ) {
        let (weights, channels) = (self.weights(), Channels(Mutex::default()));
        let mut groups = FuturesUnordered::new();
        for number in (0..).take_while(|_| !stop.is_raised()) {
            let mut dice = self.machine.dice(&format!("{name} group {number}"));
            let pause = self.machine.sleep(dice.around(pace));
            let answered = async {
                while groups.next().await.is_some() {}
                pending::<()>().await;
            };
            select(pin!(pause), pin!(answered)).await;
            if is_sent(number) && groups.len() < GROUPS_MAX && !stop.is_raised() {
                groups.push(self.group(&weights, &channels, dice));
            }
        }
        while groups.next().await.is_some() {}
    }

    async fn group(&self, weights: &[u64], channels: &Channels<W>, mut dice: Dice) -> Option<()> {
        if dice.percent(CONFLICTS_PERCENT) {
            return self.conflict(channels, &mut dice).await;
        }
        let member = self.members.pick(&mut dice);
        if dice.percent(2) {
            channels.lock().remove(&member);
        }
        let route = self.route(channels, member).await?;
        if self.limits.may_write_in_bulk && dice.below(GROUPS_PER_BULK_WRITE) == 0 {
            return self.write_in_bulk(&route, &mut dice).await;
        }
        if dice.below(GROUPS_PER_SWEEP) == 0 {
            return self.sweep(&route, &mut dice).await;
        }
        if self.limits.may_check_health && dice.percent(PROBES_PERCENT) {
            return self.probe(&route, dice.pick(&health::PAGES)).await;
        }
        let route = self.sometimes_slow(route, SLOW_PERCENT, &mut dice).await;
        let mut calls = Vec::new();
        for _ in 0..*dice.pick(&[1, 1, 1, 1, 1, 1, 2, 2, 3, 8]) {
            let (method, request, user) = self.chooser().draw(weights, &mut dice);
            let credential = self.credential(&route, user, &mut dice).await;
            let patience = match dice.weighted(&[4, 76, 20]) {
                0 => dice.millis(0..=6),
                1 => self.short_patience(),
                _ => self.patience(),
            };
            calls.push(self.send(&route, method, request, credential, patience));
        }
        if join_all(calls).await.iter().all(Option::is_none) {
            channels.lock().remove(&member);
        }
        Some(())
    }

    /// Reuses an open channel.
    pub(super) async fn route(
        &self,
        channels: &Channels<W>,
        member: usize,
    ) -> Option<Route<W::Channel>> {
        if let Some(route) = channels.route(member) {
            return Some(route);
        }
        let route = self.connect(member, WINDOW_BYTES).await?;
        channels.lock().insert(member, route.channel.clone());
        Some(route)
    }

    /// With this chance, tries to replace `route` by a new connection with a tiny window.
    pub(super) async fn sometimes_slow(
        &self,
        route: Route<W::Channel>,
        percent: u64,
        dice: &mut Dice,
    ) -> Route<W::Channel> {
        if !dice.percent(percent) {
            return route;
        }
        let connecting = self.connect(route.member, SLOW_WINDOW_BYTES);
        self.machine
            .timeout(self.short_patience(), connecting)
            .await
            .ok()
            .flatten()
            .unwrap_or(route)
    }

    pub(super) fn short_patience(&self) -> Duration {
        SHORT_PATIENCE + self.machine.slack()
    }

    pub(super) async fn connect(&self, member: usize, window: u32) -> Option<Route<W::Channel>> {
        let channel = self.machine.connect(member, PATIENCE, window).await?;
        Some(Route { member, channel, is_slow: window <= SLOW_WINDOW_BYTES })
    }

    pub(super) fn patience(&self) -> Duration {
        PATIENCE + self.machine.slack()
    }

    /// Usually the user's newest token, and sometimes any earlier token. The user may also log in again, so that a valid
    /// token stays unused and expires.
    pub(super) async fn credential(
        &self,
        route: &Route<W::Channel>,
        user: Option<String>,
        dice: &mut Dice,
    ) -> Credential {
        let Some(user) = user else { return self.nobody() };
        let known = match dice.weighted(&[8, 2, 90]) {
            0 => {
                let tokens = &self.calls.lock().tokens;
                tokens.get(dice.index(tokens.len())).cloned()
            }
            1 => None,
            _ => self.usable_token(&user).filter(|it| self.is_current(it) || dice.percent(15)),
        };
        match known {
            Some(token) => Credential::Token(token),
            None => self.log_in(route, &user).await,
        }
    }

    /// Returns the credential without a token if the user cannot log in.
    pub(super) async fn log_in(&self, route: &Route<W::Channel>, user: &str) -> Credential {
        let password = self.log.look(|store| {
            let accounts = &store.tables.accounts;
            accounts.password(user).filter(|_| accounts.is_enabled).map(String::from)
        });
        let Some(password) = password else { return self.nobody() };
        let login = AuthenticateRequest { name: user.to_owned(), password }.encode_to_vec();
        let (method, patience) = (methods::named("Authenticate"), self.patience());
        self.send(route, method, login.into(), self.nobody(), patience).await;
        self.usable_token(user).map_or(self.nobody(), Credential::Token)
    }

    fn nobody(&self) -> Credential {
        self.certificate.map_or(Credential::None, Credential::Certificate)
    }

    /// Whether no change of the accounts has revoked the token.
    pub(super) fn is_current(&self, token: &Token) -> bool {
        self.log.look(|store| match token.is_signed() {
            true => store.tables.accounts.revision == token.auth_revision,
            false => store.tables.accounts.accepts_token(&token.user, token.auth_revision),
        })
    }

    /// The user's newest token, unless its last use was refused.
    fn usable_token(&self, user: &str) -> Option<Arc<Token>> {
        let recorded = self.calls.lock();
        let token = recorded.tokens.iter().rfind(|token| token.user == user)?;
        let is_same =
            |call: &&Call| call.credential.token().is_some_and(|it| it.text == token.text);
        let last_answer = recorded.calls.iter().rfind(is_same).and_then(|it| it.answer.as_ref());
        let error = last_answer.and_then(|answer| Error::from_status(answer.as_ref().err()?));
        let is_refused = matches!(error, Some(Error::InvalidAuthToken | Error::AuthOldRevision));
        (!is_refused).then(|| token.clone())
    }

    /// Returns whether the call has succeeded, or `None` without an answer.
    pub(super) async fn send(
        &self,
        route: &Route<W::Channel>,
        method: &'static MethodDescriptor,
        request: Bytes,
        credential: Credential,
        patience: Duration,
    ) -> Option<bool> {
        let (&Route { member, is_slow, .. }, recorder) = (route, &self.recorder);
        let invoke = |request: Request| {
            let op = recorder.new_op();
            recorder.invoke(op, recorder.new_client(), member as u64, &request);
            (op, request)
        };
        let operation = record::request(method.name(), &request).map(invoke);
        let (write, cleanup) = record::lock_writes(method.name(), &request).unzip();
        let [write, cleanup] = [write, cleanup.flatten()].map(|it| it.map(|it| invoke(it).0));
        let begin = self.log.position(member);
        let token = credential.token().map(|token| token.text.as_str());
        let calling = wire::call(route.channel.clone(), method, token, request.clone());
        let answer = self.machine.timeout(patience, calling).await.ok();
        if let Some((op, request)) = &operation {
            self.record_end(*op, method, request, answer.as_ref());
        }
        if let Some(write) = write {
            self.record_lock_end(write, cleanup, answer.as_ref());
        }
        let mut call =
            Call { method, request, credential, member, begin, end: begin, is_slow, answer };
        if let Some(Ok(response)) = &call.answer {
            self.log.succeeded(command_of(&call), response);
        }
        call.end = self.log.position(member);
        let mut recorded = self.calls.lock();
        if let ("Authenticate", Some(Ok(response))) = (method.name(), &call.answer) {
            let AuthenticateRequest { name: user, password } = decode(&call.request);
            let text = decode::<AuthenticateResponse>(response).token;
            let auth_revision =
                self.log.look(|store| store.tables.accounts.last_revision_with(&user, &password));
            let token = Token { user, text, requested: begin, received: call.end, auth_revision };
            recorded.tokens.push(Arc::new(token));
        }
        let has_succeeded = call.answer.as_ref().map(Result::is_ok);
        recorded.calls.push(call);
        has_succeeded
    }

    /// Ends the operations of [`record::lock_writes`]. A success does not show whether its write has created a
    /// revision, so that outcome stays unknown.
    fn record_lock_end(
        &self,
        write: OpId,
        cleanup: Option<OpId>,
        answer: Option<&Result<Bytes, Status>>,
    ) {
        let is_refused = |status: &Status| {
            matches!(end_of(status), End::Fail(_))
                || Error::from_status(status) == Some(Error::ElectionNotLeader)
        };
        let without_effect = match answer {
            Some(Ok(_)) => cleanup,
            // Only `Lock` and `Campaign` have a cleanup. They may be refused after they have written.
            Some(Err(status)) if cleanup.is_none() && is_refused(status) => Some(write),
            Some(Err(_)) | None => None,
        };
        for op in [write].into_iter().chain(cleanup) {
            match without_effect == Some(op) {
                true => self.recorder.fail(op, not_served("the answer excludes this write")),
                false => self.recorder.info(op, Info::from(InfoKind::Unknown)),
            }
        }
    }

    fn record_end(
        &self,
        op: OpId,
        method: &MethodDescriptor,
        request: &Request,
        answer: Option<&Result<Bytes, Status>>,
    ) {
        let recorder = &self.recorder;
        match answer.map(|answer| answer.as_ref().map_err(end_of)) {
            Some(Ok(response)) => {
                recorder.ok(op, record::response(method.name(), response));
                if let Request::Compact(compact) = request {
                    recorder.knowledge(|it| it.compacted = it.compacted.max(compact.revision));
                }
            }
            // The model judges the reason. The history only needs to know that the call had no effect.
            Some(Err(End::Fail(Refusal { text, .. }))) => recorder.fail(op, not_served(&text)),
            Some(Err(End::Info(info))) => recorder.info(op, info),
            None => recorder.info(op, Info::from(InfoKind::Timeout)),
        }
    }
}

fn not_served(reason: &str) -> Refusal {
    Refusal { kind: RefusalKind::NotServed, text: format!("refused: {reason}") }
}
