//! Keeps watches open between the requests, and compares what they receive with the oracle.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse,
};
use jepsen_like::workload::convert;
use openraft_rt::{AsyncRuntime, Instant};
use sim::SimRuntime;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Streaming};

use super::examiner::{Caller, Examiner};
use crate::oracle::{Due, Oracle, Watcher};
use crate::run::operator::drills::requests::{accepted, answer, next_message};
use crate::run::operator::drills::watches::{
    GRACE_PERIOD, WHOLE_STREAM, after_progress, asks_for_login,
};
use crate::run::operator::drills::{PATIENCE, POLL};
use crate::run::operator::mistakes::{Checked, Trouble};

const WATCHES_MAX: usize = 3;
/// No random request has this watch id.
const DECOY: i64 = 77;

/// A stream with one watcher.
pub(super) struct Watch {
    watcher: Watcher,
    /// Whether the watcher starts at a future revision.
    is_early: bool,
    suspended_at: Option<<SimRuntime as AsyncRuntime>::Instant>,
    requests: mpsc::UnboundedSender<WatchRequest>,
    responses: Streaming<WatchResponse>,
}

impl Examiner {
    pub(super) async fn open_watch(
        &mut self,
        mut create: WatchCreateRequest,
        (user, (name, value)): Caller<'_>,
    ) -> Checked {
        if create.watch_id == WHOLE_STREAM {
            // The client could not tell this watcher's responses from the answers to progress requests.
            create.watch_id -= 1;
        }
        let mut watcher = self.oracle.watcher(create.clone(), user);
        let (due, (requests, receiver)) =
            (self.oracle.due(&mut watcher), mpsc::unbounded_channel());
        // A stream without watchers gets no answer.
        ask_for_progress(&requests, &due);
        if matches!(due, Due::Events(_)) && create.prev_kv {
            // A cancelled watcher must leave no trace in its stream.
            let decoy =
                WatchCreateRequest { watch_id: DECOY, start_revision: i64::MAX, ..create.clone() };
            let _ = requests.send(decoy.into());
            let _ = requests.send(cancel(DECOY));
        }
        let _ = requests.send(create.into());
        // The progress request may arrive while the watcher still reads the history.
        ask_for_progress(&requests, &due);
        let mut request = Request::new(UnboundedReceiverStream::new(receiver));
        request.metadata_mut().insert(name, value.parse().expect("the header is valid"));
        let client = Client::new(
            self.channels[self.current].clone(),
            http::Uri::from_static("http://member"),
        );
        let responses = accepted("a watch", answer(client.watch().watch(request)).await)?;
        let mut watch = Watch { watcher, is_early: false, suspended_at: None, requests, responses };
        let first = watch.next().await?;
        let exists = self.oracle.check_creation(&watch.watcher, &first);
        if exists.map_err(|problem| watch.violation(&problem))?
            && watch.receive(due, &self.oracle).await?
        {
            self.watches.push(watch);
            self.watches.drain(..self.watches.len().saturating_sub(WATCHES_MAX));
        }
        Ok(())
    }

    pub(super) async fn read_watches(&mut self) -> Checked {
        for mut watch in std::mem::take(&mut self.watches) {
            if watch.suspended_at.is_some_and(|it| it.elapsed() > GRACE_PERIOD / 2) {
                // The oracle has no clock, so it cannot tell whether the grace period has ended.
                continue;
            }
            let due = self.oracle.due(&mut watch.watcher);
            if watch.is_early && due != Due::Nothing {
                // As in etcd, a member ignores progress requests until it has reached the watcher's start.
                self.await_all_members().await?;
            }
            ask_for_progress(&watch.requests, &due);
            if watch.receive(due, &self.oracle).await? {
                self.watches.push(watch);
            }
        }
        Ok(())
    }
}

fn cancel(watch_id: i64) -> WatchRequest {
    WatchRequest {
        request_union: Some(RequestUnion::CancelRequest(WatchCancelRequest { watch_id })),
    }
}

fn ask_for_progress(requests: &mpsc::UnboundedSender<WatchRequest>, due: &Due) {
    if matches!(due, Due::Events(_)) {
        let request_union = Some(RequestUnion::ProgressRequest(WatchProgressRequest {}));
        // Reading the responses shows why the stream has ended.
        let _ = requests.send(WatchRequest { request_union });
    }
}

impl Watch {
    /// Returns whether the watcher still exists.
    async fn receive(&mut self, due: Due, oracle: &Oracle) -> Checked<bool> {
        self.is_early = due == Due::Nothing;
        self.suspended_at =
            (due == Due::Suspension).then(|| self.suspended_at.unwrap_or_else(Instant::now));
        match due {
            Due::Nothing => return Ok(true),
            Due::Suspension => return self.expect_silence().await.map(|()| true),
            Due::Login => return self.expect_login().await.map(|()| false),
            Due::Events(_) | Due::End { .. } => {}
        }
        let (mut events, mut waited) = (Vec::new(), Duration::ZERO);
        let given = loop {
            let response = self.next().await?;
            events.extend(response.events.into_iter().map(convert::event));
            if response.canceled && events.is_empty() {
                if response.compact_revision > 0 {
                    // As in etcd, the id stays in use until the client cancels it.
                    let _ = self.requests.send(cancel(response.watch_id));
                    while !self.next().await?.canceled {}
                }
                break Due::End { compact_revision: response.compact_revision };
            }
            if response.watch_id == WHOLE_STREAM {
                if response.header.is_some_and(|it| it.revision >= oracle.revision()) {
                    break Due::Events(oracle.without_removed(events));
                }
                if waited > PATIENCE {
                    return Err(self.violation("its progress stays at an old revision"));
                }
                SimRuntime::sleep(POLL).await;
                waited += POLL;
                ask_for_progress(&self.requests, &due);
            }
        };
        if given != due {
            return Err(self.violation(&format!("it gets {given:?} instead of {due:?}")));
        }
        Ok(matches!(due, Due::Events(_)))
    }

    /// The refusal of an invalid watcher follows all earlier messages.
    async fn expect_silence(&mut self) -> Checked {
        let _ = self
            .requests
            .send(WatchCreateRequest { start_revision: -1, ..Default::default() }.into());
        match after_progress(&mut self.responses).await {
            Ok(Some(refusal)) if refusal.created => Ok(()),
            other => Err(self.violation(&format!("it gets {other:?} without a permission"))),
        }
    }

    async fn expect_login(&mut self) -> Checked {
        match after_progress(&mut self.responses).await {
            Err(status) if asks_for_login(&status) => Ok(()),
            other => Err(self.violation(&format!("it gets {other:?} without a login"))),
        }
    }

    async fn next(&mut self) -> Checked<WatchResponse> {
        loop {
            match next_message(&mut self.responses).await {
                Ok(Some(response)) if response.watch_id == DECOY => {}
                Ok(Some(response)) => return Ok(response),
                Ok(None) => return Err(self.violation("its stream ends")),
                Err(status) => return Err(self.violation(status.message())),
            }
        }
    }

    fn violation(&self, problem: &str) -> Trouble {
        Trouble::Violation(format!("{:?}: {problem}", self.watcher))
    }
}
