//! Sends a large response in parts, and reads its previous values as the client receives them.
//!
//! A gRPC message begins with its length, so the values are read twice: once to measure them, and once to send them.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::{ResponseHeader, WatchResponse};
use detcd_budget::Charge;
use detcd_convert::messages;
use detcd_machine::{Event, Revision};
use detcd_runtime::Runtime;
use prost::Message;
use tonic::Status;

use super::history::{FrozenValues, Previous};
use super::queue::{Delivery, memory_of};
use super::response::{field_bytes, previous_needed, wire_event};
use super::response_stream::Group;
use super::sender::Sender;

/// This is below the smallest limit for a fragment.
const PART_BYTES_MAX: usize = 256 << 10;
/// The stream ends if its client needs longer for one part, because the values keep compacted files on the disk.
const PART_TIME_MAX: Duration = Duration::from_secs(120);

/// The previous values of a response.
struct Measured {
    values: Box<dyn FrozenValues>,
    /// The size that each value adds to its event, in revision order.
    sizes: Vec<(Revision, usize)>,
}

/// Consecutive events, with their encoded size and their memory.
#[derive(Default)]
struct Part {
    count: usize,
    bytes: usize,
    memory_bytes: usize,
}

impl Measured {
    fn of(&self, event: &Event) -> Option<(Revision, usize)> {
        Some(self.sizes[self.sizes.binary_search_by_key(&event.prev?, |(at, _)| *at).ok()?])
    }

    /// A part exceeds `bytes_max` only if it has a single event.
    fn split(&self, events: &[Event], bytes_max: usize) -> Vec<Part> {
        let (mut parts, mut part) = (Vec::new(), Part::default());
        for event in events {
            let previous_bytes = self.of(event).map_or(0, |(_, bytes)| bytes);
            let memory_bytes = memory_of(&event.kv) + previous_bytes;
            if part.count > 0 && part.memory_bytes + memory_bytes > bytes_max {
                parts.push(std::mem::take(&mut part));
            }
            part.count += 1;
            part.bytes +=
                field_bytes(wire_event(event, &Previous::new()).encoded_len() + previous_bytes);
            part.memory_bytes += memory_bytes;
        }
        parts.push(part);
        parts
    }

    async fn read(&self, events: &[Event]) -> Result<Previous, Error> {
        let mut needed = Vec::from_iter(events.iter().filter_map(|event| Some(self.of(event)?.0)));
        needed.sort_unstable();
        let (mut rest, mut previous) = (&needed[..], Previous::new());
        while !rest.is_empty() {
            let (count, values) = self.values.step(rest).await.map_err(|_| Error::Stopped)?;
            previous.extend(values);
            rest = &rest[count..];
        }
        Ok(previous)
    }
}

impl<R: Runtime> Sender<'_, R> {
    pub(super) async fn send_in_parts(
        &self,
        header: ResponseHeader,
        delivery: Delivery,
        mut unsent: Charge,
    ) -> Result<(), Status> {
        let measured = self.measure(&delivery).await?;
        let parts = measured
            .split(&delivery.events, self.service.hub.limits().batch_bytes_max.min(PART_BYTES_MAX));
        let mut head = WatchResponse {
            header: Some(ResponseHeader { revision: delivery.revision, ..header }),
            watch_id: delivery.watcher.id.watch,
            ..WatchResponse::default()
        };
        let (mut rest, mut rest_bytes) =
            (delivery.events.into_iter(), parts.iter().map(|it| it.bytes).sum());
        for part in parts {
            let too_slow =
                |_| Status::unavailable("the client has stopped reading a large response");
            let slot =
                R::timeout(PART_TIME_MAX, self.responses.reserve()).await.map_err(too_slow)?;
            let Ok(slot) = slot else { return Ok(()) };
            let mut charge = self.account.reserve_part(part.memory_bytes).await;
            let events = Vec::from_iter(rest.by_ref().take(part.count));
            unsent.set(unsent.bytes() - events.iter().map(|it| memory_of(&it.kv)).sum::<usize>());
            let previous = measured.read(&events).await?;
            let events = events.iter().map(|event| wire_event(event, &previous)).collect();
            rest_bytes -= part.bytes;
            let (response, rest_bytes) = match delivery.watcher.interest.fragment {
                true => (WatchResponse { events, fragment: rest_bytes > 0, ..head.clone() }, 0),
                false => (WatchResponse { events, ..std::mem::take(&mut head) }, rest_bytes),
            };
            charge.settle();
            slot.send(Ok(Box::new(Group { responses: vec![response], rest_bytes, charge })));
        }
        Ok(())
    }

    async fn measure(&self, delivery: &Delivery) -> Result<Measured, Error> {
        let hub = &self.service.hub;
        let needed = || previous_needed(delivery, || hub.history().compact_revision());
        let values = hub.history().freeze(&needed()).await.map_err(|_| Error::Stopped)?;
        // A compaction may have come just before the values were frozen.
        let needed = needed();
        let (mut rest, mut sizes) = (&needed[..], Vec::with_capacity(needed.len()));
        while !rest.is_empty() {
            let _turn = self.account.read_turn(hub.limits().batch_bytes_max).await;
            let (count, step) = values.step(rest).await.map_err(|_| Error::Stopped)?;
            sizes.extend(
                step.iter()
                    .map(|(at, kv)| (*at, field_bytes(messages::key_value(kv).encoded_len()))),
            );
            rest = &rest[count..];
        }
        Ok(Measured { values, sizes })
    }
}
