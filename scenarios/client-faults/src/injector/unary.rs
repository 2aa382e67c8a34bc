//! Relays a call with one request, and loses, fails or delays it.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::RangeStreamResponse;
use futures_util::stream::{self, StreamExt};
use http::{HeaderMap, Request, Response};
use tokio::time::{sleep, timeout};
use tonic::Status;
use tonic::body::Body;

use super::steps::Phase;
use super::{Ends, Injector, Ongoing, State};
use crate::call::{Call, Reply};
use crate::frames::{self, Item};
use crate::monitor::{Exchange, Sender};
use crate::{Effect, Filter, Upstream};

/// A failed call takes at least this long. The calls of concurrent workers then overlap, which `no-backoff` relies on.
/// It also lets simulated time advance while a client retries without a pause.
const FAILURE_TIME: Duration = Duration::from_millis(1);

pub(super) struct Rule {
    effect: Effect,
    /// Replaces the error of the effect.
    status: Option<Status>,
    filter: Filter,
    is_repeated: bool,
    has_hit: bool,
}

impl Rule {
    fn applies(&self, call: &Call, headers: &HeaderMap) -> bool {
        let is_possible = match self.effect {
            Effect::LoseReply => call.is_write(),
            Effect::Fail(error) => error.fits(call, headers),
            Effect::Delay(_) => true,
        };
        is_possible && (self.is_repeated || !self.has_hit) && self.filter.matches(call)
    }
}

/// Reports the exchange to the monitor, even if the client stops waiting.
struct Pending(Injector, Exchange);

impl Drop for Pending {
    fn drop(&mut self) {
        self.0.monitor(|it| it.ended(&self.1));
    }
}

impl Injector {
    pub(super) fn hit_calls(
        &self,
        (effect, status): (Effect, Option<Status>),
        filter: Filter,
        lasting: Option<Duration>,
    ) -> Ongoing {
        let id = self.state().new_id();
        let rule = Rule { effect, status, filter, is_repeated: lasting.is_some(), has_hit: false };
        self.state().rules.insert(id, rule);
        let (waiting, ending) = (self.clone(), self.clone());
        let due = async move {
            match (lasting, effect) {
                (Some(time), _) | (None, Effect::Delay(time)) => sleep(time).await,
                (None, _) => {}
            }
        };
        let mut ongoing = Ongoing::new(due, async move {
            let rule = ending.change(|state| state.rules.remove(&id));
            rule.filter(|it| it.has_hit).map(drop).ok_or_else(|| "no call matched".to_owned())
        });
        if lasting.is_none() {
            ongoing.onset =
                Some(Box::pin(async move { waiting.until(|it| it.rules[&id].has_hit).await }));
        }
        ongoing
    }

    pub(super) async fn relay_unary(
        self,
        ends: Ends,
        sender: Sender,
        request: Request<Body>,
        upstream: Upstream,
    ) -> Response<Body> {
        let (head, body) = request.into_parts();
        let method = head.uri.path().rsplit('/').next().unwrap_or_default().to_owned();
        let mut rest = frames::of(body);
        let first = rest.next().await;
        let call = first.as_ref().and_then(|item| Call::decode(&method, item));
        let call = call.unwrap_or_else(|| Call::Other(method.clone()));
        let mut pending = Pending(self.clone(), self.monitor(|it| it.began(ends, sender, call)));
        let exchange = &mut pending.1;

        self.fire(Phase::Request, &exchange.call).await;
        let (hit, status) = self.find_rule(&exchange.call, &head.headers).unzip();
        match hit {
            Some((_, Effect::Fail(error))) => {
                sleep(FAILURE_TIME).await;
                return fail(exchange, status.flatten().unwrap_or_else(|| error.status()));
            }
            Some((id, Effect::Delay(delay))) => {
                _ = timeout(delay, self.until(|it: &State| !it.rules.contains_key(&id))).await;
            }
            Some((_, Effect::LoseReply)) | None => {}
        }
        let request = Request::from_parts(head, frames::body(stream::iter(first).chain(rest)));
        let response = upstream.send(request).await;
        if let Some(status) = frames::error_in_headers(response.headers()) {
            sleep(FAILURE_TIME).await;
            exchange.result = Some(Err(status));
            return response;
        }
        let (head, body) = response.into_parts();
        let items: Vec<Item> = frames::of(body).collect().await;
        let error = items.iter().find_map(frames::error);
        if error.is_none() {
            exchange.reply = items.iter().find_map(|it| reply(&method, &exchange.call, it));
            self.monitor(|it| it.executed(exchange));
            self.fire(Phase::Reply, &exchange.call).await;
        }
        if let Some((_, Effect::LoseReply)) = hit {
            sleep(FAILURE_TIME).await;
            return fail(exchange, Error::Timeout.into());
        }
        exchange.result = Some(error.map_or(Ok(()), Err));
        Response::from_parts(head, frames::body(stream::iter(items)))
    }

    /// The newest rule wins, so a call gets the fault that it has just triggered.
    fn find_rule(
        &self,
        call: &Call,
        headers: &HeaderMap,
    ) -> Option<((u64, Effect), Option<Status>)> {
        let mut state = self.state();
        let (id, rule) = state.rules.iter_mut().rfind(|(_, rule)| rule.applies(call, headers))?;
        if !std::mem::replace(&mut rule.has_hit, true) {
            self.0.changed.notify_waiters();
        }
        Some(((*id, rule.effect), rule.status.clone()))
    }
}

fn fail(exchange: &mut Exchange, status: Status) -> Response<Body> {
    let status = match exchange.call {
        // etcd's lock and election services lose the code of an error.
        Call::Lock { .. } | Call::Unlock(_) => Status::unknown(status.message()),
        _ => status,
    };
    exchange.result = Some(Err(status.clone()));
    status.into_http()
}

fn reply(method: &str, call: &Call, item: &Item) -> Option<Reply> {
    if method != "RangeStream" {
        return call.decode_reply(item);
    }
    let header = frames::decode::<RangeStreamResponse>(item)?.range_response?.header?;
    let executed = call.operations().into_iter().cloned().collect();
    Some(Reply { revision: header.revision, executed, ..Reply::default() })
}
