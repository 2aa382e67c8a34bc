//! A link: one direction between two hosts.

use std::ops::Range;
use std::time::Duration;

use crate::clock::nanos;
use crate::random::{Key, Stream, Streams};

/// The properties of a link that is not cut.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkOptions {
    /// Time from one host to the other; drawn for each segment.
    pub latency: Range<Duration>,
    /// Bytes per second; `None` for no limit.
    pub bandwidth: Option<u64>,
    /// Lost segments per million. A lost segment arrives after a retransmission.
    pub loss_per_million: u32,
    /// Delay before the first retransmission. It doubles each time.
    pub retransmission: Duration,
}

impl Default for LinkOptions {
    fn default() -> Self {
        Self {
            latency: Duration::from_micros(300)..Duration::from_millis(2),
            bandwidth: None,
            loss_per_million: 0,
            retransmission: Duration::from_millis(200),
        }
    }
}

impl LinkOptions {
    /// Combines two links, taking the worse value of each option.
    pub fn worst_of(one: &Self, other: &Self) -> Self {
        let (a, b) = (&one.latency, &other.latency);
        Self {
            latency: a.start.max(b.start)..a.end.max(b.end),
            bandwidth: one.bandwidth.into_iter().chain(other.bandwidth).min(),
            loss_per_million: one.loss_per_million.max(other.loss_per_million),
            retransmission: one.retransmission.max(other.retransmission),
        }
    }
}

#[derive(Debug)]
pub(super) struct Link {
    pub(super) options: LinkOptions,
    pub(super) is_cut: bool,
    pub(super) clogged_until: u64,
    /// When the host will have sent the last queued byte.
    busy_until: u64,
}

impl Link {
    pub(super) fn new(options: LinkOptions) -> Self {
        Self { options, is_cut: false, clogged_until: 0, busy_until: 0 }
    }

    /// The arrival time of data sent now.
    pub(super) fn arrival(&mut self, streams: &Streams, key: Key, bytes: usize, now: u64) -> u64 {
        let streams = crate::branch::streams(*streams);
        let draw = |what: &str| streams.draw(Stream::Network, key.text(what));
        let departure = self.departure(bytes, now);
        let mut delay = draw("latency").duration(&self.options.latency);
        let mut retransmission = self.options.retransmission;
        let attempts = if self.options.loss_per_million == 0 { 0 } else { 6 };
        for attempt in 0..attempts {
            let lost = streams.draw(Stream::Network, key.text("loss").number(attempt));
            if !lost.chance(self.options.loss_per_million) {
                break;
            }
            delay += retransmission;
            retransmission *= 2;
        }
        (departure + nanos(delay)).max(self.clogged_until)
    }

    /// Sets the link's options. If the bandwidth grows, flushes the send queue and returns the latest arrival time for
    /// the queued data.
    pub(super) fn change(&mut self, options: LinkOptions, now: u64) -> Option<u64> {
        let before = std::mem::replace(&mut self.options, options).bandwidth?;
        let is_wider = self.options.bandwidth.is_none_or(|bandwidth| bandwidth > before);
        is_wider.then(|| {
            self.busy_until = now;
            (now + nanos(self.options.latency.end)).max(self.clogged_until)
        })
    }

    /// The delay until a retransmitting host notices a healed link.
    pub(super) fn retry_delay(&self, streams: &Streams, key: Key) -> u64 {
        let range = Duration::ZERO..self.options.retransmission;
        let streams = crate::branch::streams(*streams);
        nanos(streams.draw(Stream::Network, key.text("retry")).duration(&range))
    }

    fn departure(&mut self, bytes: usize, now: u64) -> u64 {
        let Some(bandwidth) = self.options.bandwidth else { return now };
        // Packets without data do not wait behind queued data, as with fair queueing.
        if bytes == 0 {
            return now;
        }
        let transfer = u128::from(bytes as u64) * 1_000_000_000 / u128::from(bandwidth.max(1));
        let transfer = u64::try_from(transfer).unwrap_or(u64::MAX);
        self.busy_until = self.busy_until.max(now).saturating_add(transfer);
        self.busy_until
    }
}
