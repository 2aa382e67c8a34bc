//! Categories of faults.

/// The category of a fault's effect on a machine or link. Campaign reports count faults by these categories.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Harm {
    /// The process is terminated or paused.
    Outage,
    SlowDisk,
    /// The disk reports errors.
    FailedDisk,
    DamagedData,
    MisdirectedWrite,
    ClockDrift,
    ClockStep,
    CutLink,
    /// The link is slow, loses messages or holds them back.
    BadLink,
    BrokenConnection,
}
