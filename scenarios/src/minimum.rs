//! Defines how many events, such as crashes, a run must have. A run with fewer is inconclusive.

#[deprecated(note = "use `MinimumCount`")]
pub type Floor = MinimumCount;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MinimumCount {
    pub counter: Counter,
    pub at_least: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Counter {
    Acks,
    /// How often members were killed or lost power.
    Crashes,
    /// Terms with a leader.
    Elections,
    /// Watches that continued after a broken stream.
    ResumedWatches,
    Snapshots,
    /// Faults of any kind.
    Faults,
    /// Completed membership changes.
    Changes,
    ExpiredLeases,
    /// Acquired locks.
    Locks,
    /// Responses to maintenance requests, such as defragmentation.
    Upkeep,
    /// Writes refused because the quota was exceeded.
    NoSpace,
    /// Members that stopped, or did not start, because of their disks.
    Stops,
    /// Automatic compactions.
    Compactions,
}

impl Counter {
    pub const ALL: [Self; 13] = [
        Self::Acks,
        Self::Crashes,
        Self::Elections,
        Self::ResumedWatches,
        Self::Snapshots,
        Self::Faults,
        Self::Changes,
        Self::ExpiredLeases,
        Self::Locks,
        Self::Upkeep,
        Self::NoSpace,
        Self::Stops,
        Self::Compactions,
    ];

    /// The name in scripts.
    pub fn name(self) -> &'static str {
        match self {
            Self::Acks => "acks",
            Self::Crashes => "crashes",
            Self::Elections => "elections",
            Self::ResumedWatches => "resumed-watches",
            Self::Snapshots => "snapshots",
            Self::Faults => "faults",
            Self::Changes => "membership-changes",
            Self::ExpiredLeases => "expired-leases",
            Self::Locks => "locks",
            Self::Upkeep => "upkeep",
            Self::NoSpace => "no-space",
            Self::Stops => "stops",
            Self::Compactions => "compactions",
        }
    }

    /// The name in messages and reports.
    pub fn title(self) -> &'static str {
        match self {
            Self::Acks => "acknowledged writes",
            Self::Crashes => "crashes",
            Self::Elections => "elections",
            Self::ResumedWatches => "resumed watches",
            Self::Snapshots => "installed snapshots",
            Self::Faults => "faults",
            Self::Changes => "membership changes",
            Self::ExpiredLeases => "expired leases",
            Self::Locks => "locks that were taken",
            Self::Upkeep => "answers to operators",
            Self::NoSpace => "writes refused for lack of space",
            Self::Stops => "members stopped by disk faults",
            Self::Compactions => "automatic compactions",
        }
    }

    pub fn of(self, counts: &reports::Counts) -> u64 {
        match self {
            Self::Acks => counts.acknowledged,
            Self::Crashes => counts.crashes,
            Self::Elections => counts.elections,
            Self::ResumedWatches => counts.resumed_watches,
            Self::Snapshots => counts.installed_snapshots,
            Self::Faults => counts.faults,
            Self::Changes => counts.changes,
            Self::ExpiredLeases => counts.expired_leases,
            Self::Locks => counts.locks,
            Self::Upkeep => counts.upkeep,
            Self::NoSpace => counts.no_space,
            Self::Stops => counts.stops,
            Self::Compactions => counts.compactions,
        }
    }
}
