//! Turns the queued messages of a stream into responses, within the memory of its client.

use detcd_api::Error;
use detcd_budget::{Account, Charge};
use detcd_machine::Revision;
use detcd_runtime::Runtime;
use tokio::sync::mpsc;
use tonic::Status;

use super::history::{HistoryError, Previous};
use super::queue::{Output, memory_of};
use super::response::{fragments, previous_needed, response};
use super::response_stream::{Group, Sent};
use super::service::WatchService;
use super::subscription::Subscription;

/// Maximum number of queued messages that are sent as one group.
const GROUP_MESSAGES_MAX: usize = 128;
/// A group takes no further message once it has this size.
const GROUP_BYTES_MAX: usize = 64 << 10;
/// A response up to this multiple of `batch_bytes_max` is always sent whole.
const WHOLE_BATCHES_MIN: usize = 2;
/// With spare memory, a response up to this multiple is sent whole too.
const WHOLE_BATCHES_MAX: usize = 64;

pub(super) struct Sender<'a, R> {
    pub(super) service: &'a WatchService<R>,
    pub(super) account: &'a Account,
    pub(super) responses: &'a mpsc::Sender<Sent>,
}

impl<R: Runtime> Sender<'_, R> {
    /// Sends the next messages of the queue.
    pub(super) async fn send(
        &self,
        subscription: &mut Subscription,
        slot: mpsc::Permit<'_, Sent>,
    ) -> Result<(), Status> {
        let WatchService { hub, member, .. } = self.service;
        // Counting first ensures that the header's term is not older than any message of the group.
        let count = subscription.queue.len().min(GROUP_MESSAGES_MAX);
        let (header, mut responses) = (member.header(), Vec::with_capacity(count));
        let (mut bytes, mut events, mut large, mut charge) = (0, 0, None, self.account.events(0));
        for _ in 0..count {
            let Some((output, revoked)) = subscription.pop_with_reason() else { break };
            let (mut previous, mut fragmented) = (Some(Previous::new()), false);
            charge.set(bytes + output.bytes());
            if let Output::Events(delivery) = &output {
                events += delivery.events.len() as u64;
                fragmented = delivery.watcher.interest.fragment;
                let needed = previous_needed(delivery, || hub.history().compact_revision());
                if !needed.is_empty() {
                    previous = Box::pin(self.load(&needed, &mut charge, bytes)).await?;
                } else if !self.fits(&charge, bytes) {
                    previous = None;
                }
            }
            let mut response = match (output, previous) {
                (Output::Events(delivery), None) => {
                    large = Some(delivery);
                    break;
                }
                (output, previous) => response(header, output, &previous.unwrap_or_default()),
            };
            if let Some(reason) = revoked {
                response.cancel_reason = reason.with_code_in_text();
            }
            if fragmented {
                responses.extend(fragments(response, member.fragment_bytes_max()));
            } else {
                responses.push(response);
            }
            bytes = charge.bytes();
            if bytes >= GROUP_BYTES_MAX {
                break;
            }
        }
        hub.sent_events().inc_by(events);
        slot.send(Ok(Box::new(Group {
            responses,
            rest_bytes: 0,
            charge: self.account.response(bytes),
        })));
        let Some(delivery) = large else { return Ok(()) };
        charge.set(delivery.bytes());
        Box::pin(self.send_in_parts(header, delivery, charge)).await
    }

    /// Whether the response that has raised `charge` above `before` may be in memory as a whole.
    fn fits(&self, charge: &Charge, before: usize) -> bool {
        let is_within = |batches| {
            (charge.bytes() - before) / batches <= self.service.hub.limits().batch_bytes_max
        };
        is_within(WHOLE_BATCHES_MIN) || is_within(WHOLE_BATCHES_MAX) && charge.has_spare_room()
    }

    /// Adds the previous values to `charge`. `None` if they do not [fit](Self::fits).
    async fn load(
        &self,
        mut needed: &[Revision],
        charge: &mut Charge,
        before: usize,
    ) -> Result<Option<Previous>, Status> {
        let _room = self.account.reserve_part(self.service.hub.limits().batch_bytes_max).await;
        let mut previous = Previous::new();
        while self.fits(charge, before) {
            if needed.is_empty() {
                return Ok(Some(previous));
            }
            let (count, values) = match self.service.hub.history().previous_step(needed).await {
                Ok(step) => step,
                // A compaction has removed previous values, so the events are sent without them.
                Err(HistoryError::Compacted { .. }) => (needed.len(), Previous::new()),
                Err(HistoryError::Stopped) => return Err(Error::Stopped.into()),
            };
            charge.set(charge.bytes() + values.values().map(|kv| memory_of(kv)).sum::<usize>());
            previous.extend(values);
            needed = &needed[count..];
        }
        Ok(None)
    }
}
