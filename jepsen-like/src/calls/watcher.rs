//! A caller's watch streams. It creates and cancels random watchers, asks for progress, and stops reading at times.

use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::WatchRequest;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

use super::caller::{Caller, Route};
use super::choose::{Draft, lacks_grants};
use super::record::decode;
use super::{Log, WatchMessage, WatchStream, methods, wire};
use crate::dice::Dice;
use crate::workload::{StopSign, WINDOW_BYTES, World};

/// Progress notifications for the whole stream have this id, so a watcher with it would be ambiguous.
pub(super) const WHOLE_STREAM: i64 = -1;

pub(super) struct OpenWatch {
    requests: mpsc::UnboundedSender<Bytes>,
    responses: Streaming<Bytes>,
    pub(super) record: WatchStream,
}

impl<W: World, L: Log> Caller<W, L> {
    /// Opens one stream after the other until `stop` is raised. `pace` is the mean time between two steps.
    pub async fn watch(self, name: String, pace: Duration, stop: StopSign) {
        let mut dice = self.machine.dice(&name);
        while !stop.is_raised() {
            self.machine.sleep(dice.around(pace)).await;
            // Until users have permissions, only root could watch, and a stream lasts for much of the run.
            if !self.log.look(lacks_grants) || dice.percent(3) {
                self.stream(pace, &stop, &mut dice).await;
            }
        }
    }

    async fn stream(&self, pace: Duration, stop: &StopSign, dice: &mut Dice) -> Option<()> {
        let (member, window) = (self.members.pick(dice), *dice.pick(&[WINDOW_BYTES, 2_000]));
        let route = self.connect(member, window).await?;
        let mut watch = self.open_watch(route, self.draw_watch_request(None, dice), dice).await?;
        for _ in 0..dice.between(1..=40) {
            match dice.weighted(&[30, 60, 10]) {
                _ if stop.is_raised() => break,
                0 => {
                    let (_, request, _) = self.draw_watch_request(Some(&watch.record), dice);
                    let sent = WatchMessage::Sent(decode(&request));
                    watch.record.messages.push((self.log.position(member), sent));
                    // The responses show why the stream has ended.
                    watch.requests.send(request).ok();
                }
                1 => {
                    if self.read(&mut watch, dice.around(pace * 4)).await.is_none() {
                        break;
                    }
                }
                _ => self.machine.sleep(dice.around(pace * 8)).await,
            }
        }
        self.calls.lock().streams.push(watch.record);
        Some(())
    }

    pub(super) async fn open_watch(
        &self,
        route: Route<W::Channel>,
        (method, first, user): Draft,
        dice: &mut Dice,
    ) -> Option<OpenWatch> {
        let (member, credential) = (route.member, self.credential(&route, user, dice).await);
        let (requests, queue) = mpsc::unbounded_channel();
        let opened = self.log.position(member);
        let messages = vec![(opened, WatchMessage::Sent(decode(&first)))];
        requests.send(first).ok()?;
        let token = credential.token().map(|token| token.text.as_str());
        let opening = wire::open(route.channel, method, token, UnboundedReceiverStream::new(queue));
        let responses = self.machine.timeout(self.patience(), opening).await.ok()?.ok()?;
        let record = WatchStream { credential, member, opened, messages };
        Some(OpenWatch { requests, responses, record })
    }

    /// Reads responses for the time `lasting`. Returns `None` if the stream ends.
    pub(super) async fn read(&self, watch: &mut OpenWatch, lasting: Duration) -> Option<()> {
        let WatchStream { member, ref mut messages, .. } = watch.record;
        let end = self.machine.elapsed() + lasting;
        loop {
            let (since, left) =
                (self.log.position(member), end.saturating_sub(self.machine.elapsed()));
            let Ok(response) = self.machine.timeout(left, watch.responses.message()).await else {
                messages.push((self.log.position(member), WatchMessage::Silence(since)));
                return Some(());
            };
            let response = WatchMessage::Received(decode(&response.ok()??));
            messages.push((self.log.position(member), response));
        }
    }

    /// Without a `stream`, the request creates a watcher.
    fn draw_watch_request(&self, stream: Option<&WatchStream>, dice: &mut Dice) -> Draft {
        let (method, user) = (methods::named("Watch"), stream.and_then(|it| it.credential.user()));
        loop {
            let Some(draft) = self.chooser().draw_for(method, user, dice) else { continue };
            match decode::<WatchRequest>(&draft.1).request_union {
                Some(RequestUnion::CreateRequest(create)) if create.watch_id == WHOLE_STREAM => {}
                Some(RequestUnion::CreateRequest(_)) => return draft,
                _ if stream.is_none() => {}
                _ => return draft,
            }
        }
    }
}
