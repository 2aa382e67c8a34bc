//! Defines the speeds of machines and links, which apply during the whole run.
//!
//! Slow machines and links are not faults. A healthy cluster must serve despite them, and the time limits of the checks
//! take them into account.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use sim::disk::Timing;
use sim::network::LinkOptions;
use sim::{ClusterConfig, Hardware};

/// The speeds of disks and links. A field that is `None` means the speed of good machines in one data centre.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Speeds {
    /// The round-trip time between members and to clients.
    pub round_trip: Option<RangeInclusive<Duration>>,
    /// The duration of a sync.
    pub fsync: Option<RangeInclusive<Duration>>,
    /// The bandwidth of a link in each direction, in bytes per second.
    pub bandwidth: Option<u64>,
    /// The members to which the speeds above apply; all other machines are fast. If empty, the speeds apply to all
    /// members and clients.
    pub slow_members: BTreeSet<usize>,
}

fn longest(range: Option<&RangeInclusive<Duration>>) -> Duration {
    range.map_or(Duration::ZERO, |range| *range.end())
}

impl Speeds {
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// How much longer a request may take than on fast machines, while the cluster is healthy.
    ///
    /// A write to a follower takes three round trips: from the client, to the leader, and from the leader to a quorum.
    /// In the worst case, leader and follower sync one after the other, and each sync waits for two database syncs on
    /// the same disk.
    pub fn slack(&self) -> Duration {
        longest(self.round_trip.as_ref()) * 3 + self.disk_waits(1) + self.transfer(REQUEST_BYTES)
    }

    /// The part of [`Self::slack`] that is due to disks, `count` times.
    pub(crate) fn disk_waits(&self, count: u32) -> Duration {
        self.syncs(6 * count)
    }

    /// How much longer `count` syncs may take than on a fast disk.
    pub fn syncs(&self, count: u32) -> Duration {
        longest(self.fsync.as_ref()) * count
    }

    /// The time to send this many bytes.
    fn transfer(&self, bytes: u64) -> Duration {
        self.bandwidth.map_or(Duration::ZERO, |rate| {
            Duration::from_micros(bytes.saturating_mul(1_000_000) / rate.max(1))
        })
    }

    fn hardware(&self) -> Hardware {
        let mut disk = Timing::default();
        if let Some(range) = &self.fsync {
            disk.sync = half_open(*range.start(), *range.end());
        }
        let mut link = LinkOptions { bandwidth: self.bandwidth, ..LinkOptions::default() };
        if let Some(range) = &self.round_trip {
            link.latency = half_open(*range.start() / 2, *range.end() / 2);
            // TCP waits another round trip before it resends a segment.
            link.retransmission += *range.end();
        }
        Hardware { disk, link: Some(link) }
    }

    pub(crate) fn apply(&self, config: &mut ClusterConfig) {
        config.slack = self.slack();
        if self.slow_members.is_empty() {
            config.hardware = self.hardware();
        } else {
            let slow = |member: &usize| (*member, self.hardware());
            config.exceptions = self.slow_members.iter().map(slow).collect::<BTreeMap<_, _>>();
        }
    }
}

/// The assumed number of bytes that are queued on a link ahead of a request, such as other requests or log entries.
const REQUEST_BYTES: u64 = 64 << 10;

/// Converts an inclusive range for the simulator, whose ranges exclude their ends.
pub(crate) fn half_open(start: Duration, end: Duration) -> std::ops::Range<Duration> {
    start..end + Duration::from_micros(1)
}
