//! Relays watch streams, and stalls, resets or cancels them.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{ResponseHeader, WatchCancelRequest, WatchRequest, WatchResponse};
use futures_util::stream::{self, StreamExt};
use http::{Request, Response};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::body::Body;

use super::steps::Phase;
use super::{Ends, Injector, Ongoing, Outcome, State, faults};
use crate::call::Call;
use crate::frames::{self, Frames, Item};
use crate::key_range::KeyRange;
use crate::monitor::ALL_WATCHERS;
use crate::{CallError, Upstream, WatchEnd};

/// The faults of one stream.
pub(super) struct Control {
    ends: Ends,
    stalls: usize,
    is_reset: bool,
    /// The checks consider the stream ended, so no further response may reach the client.
    is_disconnected: bool,
    /// The compact revision for each watcher that the member has been asked to cancel.
    cancelled: BTreeMap<i64, i64>,
    /// Adds requests to those of the client. It holds at most one for each watcher.
    requests: mpsc::UnboundedSender<Item>,
}

impl Control {
    fn cancel(&mut self, watch_id: i64, compact_revision: i64) {
        if self.cancelled.insert(watch_id, compact_revision).is_none() {
            let request_union = Some(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }));
            _ = self.requests.send(Ok(frames::encode(&WatchRequest { request_union })));
        }
    }
}

impl Injector {
    pub(super) async fn hit_watches(
        &self,
        lag: Duration,
        end: WatchEnd,
        admin: Upstream,
    ) -> Outcome<Ongoing> {
        let ids: Vec<u64> = self.change(|state| {
            state.watch_streams.values_mut().for_each(|control| control.stalls += 1);
            state.watch_streams.keys().copied().collect()
        });
        if ids.is_empty() {
            return Err("no watch stream is open".to_owned());
        }
        let ending = self.clone().end_stall(ids, end, admin);
        if lag.is_zero() {
            return ending.await.map(|()| Ongoing::done());
        }
        Ok(Ongoing::new(sleep(lag), ending))
    }

    async fn end_stall(self, ids: Vec<u64>, end: WatchEnd, admin: Upstream) -> Outcome {
        let compacted = match end {
            WatchEnd::Resume | WatchEnd::Reset => Ok(0),
            WatchEnd::CompactAndReset | WatchEnd::CompactAndCancel => faults::compact(&admin).await,
        };
        self.change(|State { watch_streams, monitor, .. }| {
            for id in ids {
                let Some(control) = watch_streams.get_mut(&id) else { continue };
                control.stalls -= 1;
                match (end, &compacted) {
                    (WatchEnd::Resume, _) | (_, Err(_)) => {}
                    (WatchEnd::Reset | WatchEnd::CompactAndReset, _) => control.is_reset = true,
                    (WatchEnd::CompactAndCancel, &Ok(revision)) => {
                        for watch_id in monitor.watchers_behind(control.ends, id, revision) {
                            control.cancel(watch_id, revision);
                        }
                    }
                }
            }
        });
        compacted.map(drop)
    }

    /// Tells the checks that a fault is about to close the client connections of `member`. They would otherwise
    /// assume that the clients have closed their watches.
    pub fn disconnect(&self, member: usize) {
        let State { watch_streams, monitor, .. } = &mut *self.state();
        for (id, control) in watch_streams.iter_mut().filter(|(_, it)| it.ends.member == member) {
            control.is_disconnected = true;
            monitor.watch_stream_ended(control.ends, *id, Some("the connection broke"));
        }
    }

    pub(super) async fn relay_watches(
        self,
        ends: Ends,
        request: Request<Body>,
        upstream: Upstream,
    ) -> Response<Body> {
        let (id, (requests, added)) = (self.state().new_id(), mpsc::unbounded_channel());
        let control = Control {
            ends,
            stalls: 0,
            is_reset: false,
            is_disconnected: false,
            cancelled: BTreeMap::new(),
            requests,
        };
        self.state().watch_streams.insert(id, control);
        let requires_leader = CallError::requires_leader(request.headers());
        let reset_error = if requires_leader { Error::NoLeader } else { Error::Stopped };
        let mut responses =
            Responses { injector: self.clone(), ends, id, reset_error, frames: None };

        let request = request.map(|body| {
            let own =
                frames::of(body).then(move |it| self.clone().pass_watch_request(ends, id, it));
            frames::body(stream::select(own, UnboundedReceiverStream::new(added)))
        });
        let response = upstream.send(request).await;
        if let Some(status) = frames::error_in_headers(response.headers()) {
            responses
                .injector
                .monitor(|it| it.stream_failed(ends, "watch stream", status.message()));
            return response;
        }
        response.map(|body| {
            responses.frames = Some(frames::of(body));
            let next = |mut it: Responses| async move { Some((it.next().await?, it)) };
            frames::body(stream::unfold(responses, next).fuse())
        })
    }

    async fn pass_watch_request(self, ends: Ends, id: u64, item: Item) -> Item {
        match frames::decode(&item) {
            Some(WatchRequest { request_union: Some(request) }) => {
                self.monitor(|it| it.watch_requested(ends, id, &request));
                if let RequestUnion::CreateRequest(create) = request {
                    let call = Call::Watch(KeyRange::new(&create.key, &create.range_end));
                    self.fire(Phase::Request, &call).await;
                }
            }
            // The client has left. The member answers with an error, which is no fault.
            None if item.is_err() => self.monitor(|it| it.watch_stream_ended(ends, id, None)),
            _ => {}
        }
        item
    }
}

struct Responses {
    injector: Injector,
    ends: Ends,
    id: u64,
    reset_error: Error,
    frames: Option<Frames>,
}

impl Responses {
    async fn next(&mut self) -> Option<Item> {
        loop {
            let item = self.receive().await?;
            let Some(response) = frames::decode::<WatchResponse>(&item) else {
                if let Some(status) = frames::error(&item) {
                    self.end(Some(status.message()));
                }
                return Some(item);
            };
            let Some(response) = self.as_if_compacted(response) else { continue };
            let created = {
                let State { watch_streams, monitor, .. } = &mut *self.injector.state();
                if watch_streams[&self.id].is_disconnected {
                    continue;
                }
                monitor.watch_answered(self.ends, self.id, &response)
            };
            if let Some(range) = created {
                self.injector.fire(Phase::Reply, &Call::Watch(range)).await;
            }
            return Some(if response.canceled { Ok(frames::encode(&response)) } else { item });
        }
    }

    async fn receive(&mut self) -> Option<Item> {
        let (injector, id, frames) = (&self.injector, self.id, self.frames.as_mut()?);
        let flows = |it: &Control| it.stalls == 0 && !it.is_reset;
        let receiving = async {
            let item = frames.next().await;
            injector.until(|state| flows(&state.watch_streams[&id])).await;
            item
        };
        tokio::select! {
            biased;
            () = injector.until(|state| state.watch_streams[&id].is_reset) => {}
            item = receiving => return item,
        }
        self.frames = None;
        Some(frames::trailers(&self.reset_error.into()))
    }

    /// A member cancels a slow watcher when its next events are compacted. Returns `None` for the responses that such
    /// a watcher would not get.
    fn as_if_compacted(&self, response: WatchResponse) -> Option<WatchResponse> {
        let mut state = self.injector.state();
        let cancelled = &mut state.watch_streams.get_mut(&self.id)?.cancelled;
        if response.created || cancelled.is_empty() {
            Some(response)
        } else if response.canceled
            && let Some(compact_revision) = cancelled.remove(&response.watch_id)
        {
            // etcd leaves the revision of this header empty.
            let header = response.header.map(|header| ResponseHeader { revision: 0, ..header });
            Some(WatchResponse { header, compact_revision, ..response })
        } else {
            let id = response.watch_id;
            (id != ALL_WATCHERS && !cancelled.contains_key(&id)).then_some(response)
        }
    }

    fn end(&self, error: Option<&str>) {
        self.injector.monitor(|it| it.watch_stream_ended(self.ends, self.id, error));
    }
}

impl Drop for Responses {
    fn drop(&mut self) {
        self.end(None);
        self.injector.state().watch_streams.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Monitor;

    #[tokio::test]
    async fn no_response_follows_a_disconnect() {
        let (injector, ends) = (Injector::new(Monitor::default()), Ends { client: 0, member: 1 });
        let member = Upstream::from_fn(|_| {
            let response = |watch_id| WatchResponse { watch_id, ..WatchResponse::default() };
            let responses = stream::iter([1, 2].map(|id| Ok(frames::encode(&response(id)))));
            Box::pin(async { Response::new(frames::body(responses)) })
        });
        let relayed = injector.clone().relay_watches(ends, Request::new(Body::empty()), member);
        let mut responses = frames::of(relayed.await.into_body());
        assert!(responses.next().await.is_some());
        injector.disconnect(ends.member);
        assert!(responses.next().await.is_none());
    }
}
