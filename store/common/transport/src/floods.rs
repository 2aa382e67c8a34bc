//! Rate-limits the HTTP/2 control frames of clients.
//!
//! Control frames cause work for the server but carry no request. Well-behaved clients need some of them, so the limit
//! for each frame type is high enough that only a flood exceeds it. Requests are not limited here.

use std::time::Duration;

use super::frames::{ACK, Frame, kind};
use super::pings::Pings;

/// Counts the control frames of one connection.
#[derive(Debug)]
pub(super) struct Floods {
    pings: Pings,
    settings: Allowance,
    resets: Allowance,
}

impl Floods {
    /// `ping_distance` is the minimum interval between pings.
    pub(super) fn new(ping_distance: Option<Duration>) -> Self {
        Self {
            pings: Pings::new(ping_distance),
            // The limit is generous, because normal clients send SETTINGS whenever they adapt their flow-control
            // windows to the measured bandwidth.
            settings: Allowance::new(1_000, Duration::from_secs(1)),
            // The limit is generous, because each cancelled request is one RST_STREAM, and a busy client may often
            // cancel all its requests at once.
            resets: Allowance::new(20_000, Duration::from_micros(100)),
        }
    }

    /// The id of the latest stream that the client has opened; 0 for none.
    pub(super) fn latest_stream(&self) -> u32 {
        self.pings.latest_stream()
    }

    pub(super) fn sent(&mut self, frame: Frame) {
        self.pings.sent(frame);
    }

    /// Records a frame from the client. `at` is the time since the connection was opened. If the frame exceeds its rate
    /// limit, returns the reason for closing the connection.
    pub(super) fn received(&mut self, frame: Frame, at: Duration) -> Option<&'static str> {
        let is_ack = frame.flags & ACK != 0;
        let (is_too_many, reason) = match frame.kind {
            kind::SETTINGS if !is_ack => (self.settings.is_exceeded(at), "too_many_settings"),
            kind::RST_STREAM => (self.resets.is_exceeded(at), "too_many_resets"),
            _ => (false, ""),
        };
        // A gRPC client that receives `too_many_pings` increases its ping interval.
        if self.pings.received(frame, at) {
            Some("too_many_pings")
        } else {
            is_too_many.then_some(reason)
        }
    }
}

/// A rate limiter that allows a burst of frames, and then one frame per interval.
#[derive(Debug)]
pub(super) struct Allowance {
    at_once: Duration,
    interval: Duration,
    /// The time at which the limiter will allow a full burst again.
    whole_at: Duration,
}

impl Allowance {
    pub(super) fn new(frames: u32, interval: Duration) -> Self {
        Self { at_once: interval * frames, interval, whole_at: Duration::ZERO }
    }

    /// Counts a frame and returns whether it exceeds the rate limit.
    pub(super) fn is_exceeded(&mut self, at: Duration) -> bool {
        self.whole_at = self.whole_at.max(at) + self.interval;
        self.whole_at > at + self.at_once
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn taken(floods: &mut Floods, kind: u8, every: Duration) -> usize {
        let frame = |stream| Frame { kind, flags: 0, stream };
        (0..200_000).take_while(|n| floods.received(frame(2 * n + 1), every * *n).is_none()).count()
    }

    #[test]
    fn an_allowance_is_renewed_with_time() {
        let mut allowance = Allowance::new(3, SECOND);
        let mut exceeded = |at| allowance.is_exceeded(SECOND * at);
        assert_eq!([0, 0, 0, 0].map(&mut exceeded), [false, false, false, true]);
        assert_eq!([2, 2].map(&mut exceeded), [false, true]);
        assert_eq!([9, 9, 9, 9].map(&mut exceeded), [false, false, false, true]);
    }

    #[test]
    fn a_flood_of_resets_or_settings_is_noticed() {
        let mut floods = Floods::new(None);
        assert_eq!(taken(&mut floods, kind::RST_STREAM, Duration::ZERO), 20_000);
        assert_eq!(taken(&mut floods, kind::SETTINGS, Duration::ZERO), 1_000);
    }

    #[test]
    fn a_client_may_cancel_thousands_of_requests_a_second_for_ever() {
        assert_eq!(taken(&mut Floods::new(None), kind::RST_STREAM, SECOND / 10_000), 200_000);
    }
}
