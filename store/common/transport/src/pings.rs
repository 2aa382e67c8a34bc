//! Limits the pings of clients.
//!
//! Follows grpc-go's keepalive enforcement, because clients are configured for it. A ping within the minimum interval
//! of the previous one is a strike, and the third strike closes the connection. The interval is longer while no stream
//! is open. The first ping after the server has sent DATA or HEADERS is always allowed and clears the strikes.

use std::collections::BTreeSet;
use std::time::Duration;

use super::floods::Allowance;
use super::frames::{ACK, END_STREAM, Frame, kind};

/// Minimum interval between pings without open streams.
const IDLE_DISTANCE: Duration = Duration::from_secs(2 * 60 * 60);
/// Number of too-early pings that are tolerated; one more closes the connection.
const STRIKES_MAX: u32 = 2;

/// The pings and the open streams of one connection.
#[derive(Debug)]
pub(super) struct Pings {
    policy: Policy,
    last_at: Option<Duration>,
    strikes: u32,
    /// Whether the server has sent a response since the last ping.
    is_served: bool,
    /// Streams whose response is not complete.
    open: BTreeSet<u32>,
    latest: u32,
}

#[derive(Debug)]
enum Policy {
    /// Pings must be at least this far apart.
    Distance(Duration),
    /// Pings have no minimum interval, only a generous rate limit.
    Flood(Allowance),
}

impl Pings {
    pub(super) fn new(distance: Option<Duration>) -> Self {
        let flood = || Policy::Flood(Allowance::new(1_000, Duration::from_millis(100)));
        Self {
            policy: distance.map_or_else(flood, Policy::Distance),
            last_at: None,
            strikes: 0,
            is_served: false,
            open: BTreeSet::new(),
            latest: 0,
        }
    }

    /// The id of the latest stream that the client has opened; 0 for none.
    pub(super) fn latest_stream(&self) -> u32 {
        self.latest
    }

    pub(super) fn sent(&mut self, frame: Frame) {
        match frame.kind {
            kind::DATA | kind::HEADERS => {
                self.is_served = true;
                if frame.flags & END_STREAM != 0 {
                    self.open.remove(&frame.stream);
                }
            }
            kind::RST_STREAM => {
                self.open.remove(&frame.stream);
            }
            _ => {}
        }
    }

    /// Records a frame from the client. `at` is the time since the connection was opened. Returns true if the frame is
    /// a ping that exceeds the limit.
    pub(super) fn received(&mut self, frame: Frame, at: Duration) -> bool {
        match frame.kind {
            // On an existing stream, HEADERS contains trailers and opens no new stream.
            kind::HEADERS if frame.stream > self.latest => {
                self.latest = frame.stream;
                self.open.insert(frame.stream);
                false
            }
            kind::RST_STREAM => {
                self.open.remove(&frame.stream);
                false
            }
            kind::PING if frame.flags & ACK == 0 => self.pinged(at),
            _ => false,
        }
    }

    fn pinged(&mut self, at: Duration) -> bool {
        let last_at = self.last_at.replace(at);
        // A gRPC client measures the bandwidth with a ping after almost every response.
        if std::mem::take(&mut self.is_served) {
            self.strikes = 0;
            return false;
        }
        let distance = match &mut self.policy {
            Policy::Distance(distance) => *distance,
            Policy::Flood(allowance) => return allowance.is_exceeded(at),
        };
        let distance = if self.open.is_empty() { IDLE_DISTANCE } else { distance };
        let is_near = last_at.is_some_and(|last_at| at.saturating_sub(last_at) < distance);
        self.strikes += u32::from(is_near);
        self.strikes > STRIKES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DISTANCE: Duration = Duration::from_secs(5);
    const PING: Frame = Frame { kind: kind::PING, flags: 0, stream: 0 };

    fn frame(kind: u8, flags: u8, stream: u32) -> Frame {
        Frame { kind, flags, stream }
    }

    fn with_stream() -> Pings {
        let mut pings = Pings::new(Some(DISTANCE));
        assert!(!pings.received(frame(kind::HEADERS, 0, 1), Duration::ZERO));
        pings
    }

    /// Sends a ping every `every_ms` milliseconds and returns how many are accepted.
    fn taken(pings: &mut Pings, every_ms: u64) -> usize {
        let at = |number: u64| Duration::from_millis(number * every_ms);
        (0..100).take_while(|number| !pings.received(PING, at(*number))).count()
    }

    #[test]
    fn g96_the_third_ping_below_the_minimum_interval_is_too_many() {
        assert_eq!(taken(&mut with_stream(), 5_000), 100);
        assert_eq!(taken(&mut with_stream(), 4_999), 3);
    }

    #[test]
    fn g96_the_minimum_ping_interval_is_longer_without_open_streams() {
        assert_eq!(taken(&mut Pings::new(Some(DISTANCE)), 60_000), 3);
        for ended in [frame(kind::HEADERS, END_STREAM, 1), frame(kind::RST_STREAM, 0, 1)] {
            let mut pings = with_stream();
            pings.sent(ended);
            pings.is_served = false;
            assert_eq!(taken(&mut pings, 60_000), 3);
        }
        let mut pings = with_stream();
        pings.received(frame(kind::RST_STREAM, 0, 1), Duration::ZERO);
        assert_eq!(taken(&mut pings, 60_000), 3);
    }

    #[test]
    fn g96_pings_between_answers_may_come_at_any_time() {
        let mut pings = with_stream();
        for number in 0..50 {
            assert!(!pings.received(PING, Duration::from_millis(number)));
            pings.sent(frame(kind::DATA, 0, 1));
        }
        // Three pings are accepted: the first because the server has just sent DATA, and two more as tolerated strikes.
        assert_eq!(taken(&mut pings, 1), 3);
    }

    #[test]
    fn without_a_minimum_interval_only_a_ping_flood_is_refused() {
        assert_eq!(taken(&mut Pings::new(None), 100), 100);
        let mut pings = Pings::new(None);
        assert_eq!((0..2_000).take_while(|_| !pings.received(PING, DISTANCE)).count(), 1_000);
    }

    #[test]
    fn pings_between_answers_are_no_flood() {
        let mut pings = Pings::new(None);
        for _ in 0..2_000 {
            pings.sent(frame(kind::DATA, 0, 1));
            assert!(!pings.received(PING, DISTANCE));
        }
    }

    #[test]
    fn ping_acks_are_not_counted_and_trailers_open_no_stream() {
        let mut pings = with_stream();
        for number in 0..50 {
            assert!(!pings.received(frame(kind::PING, ACK, 0), Duration::from_millis(number)));
        }
        pings.sent(frame(kind::HEADERS, END_STREAM, 1));
        pings.received(frame(kind::HEADERS, END_STREAM, 1), Duration::ZERO);
        assert!(pings.open.is_empty());
    }
}
