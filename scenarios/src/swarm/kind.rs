//! Defines the kinds of random steps that a seed may disable.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Machine(MachineKind),
    Link(LinkKind),
    Compact,
    Burst,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MachineKind {
    Kill,
    RestartLoop,
    PowerLoss,
    PowerLossInWrite,
    PowerLossOfAll,
    Pause,
    StallDisk,
    StallThenPowerLoss,
    SlowDisk,
    FailingDisk,
    FullDisk,
    Drift,
    ClockStep,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkKind {
    Partition,
    OneWay,
    CutClients,
    Flap,
    Reset,
    HalfOpen,
    Delay,
    Loss,
    Bandwidth,
    Clog,
    Swizzle,
}

pub(super) const KINDS: [Kind; 26] = [
    Kind::Machine(MachineKind::Kill),
    Kind::Machine(MachineKind::RestartLoop),
    Kind::Machine(MachineKind::PowerLoss),
    Kind::Machine(MachineKind::PowerLossInWrite),
    Kind::Machine(MachineKind::PowerLossOfAll),
    Kind::Link(LinkKind::Partition),
    Kind::Link(LinkKind::OneWay),
    Kind::Link(LinkKind::CutClients),
    Kind::Link(LinkKind::Flap),
    Kind::Machine(MachineKind::Pause),
    Kind::Machine(MachineKind::StallDisk),
    Kind::Machine(MachineKind::StallThenPowerLoss),
    Kind::Link(LinkKind::Reset),
    Kind::Link(LinkKind::HalfOpen),
    Kind::Compact,
    Kind::Burst,
    Kind::Machine(MachineKind::SlowDisk),
    Kind::Machine(MachineKind::FailingDisk),
    Kind::Machine(MachineKind::FullDisk),
    Kind::Machine(MachineKind::Drift),
    Kind::Machine(MachineKind::ClockStep),
    Kind::Link(LinkKind::Delay),
    Kind::Link(LinkKind::Loss),
    Kind::Link(LinkKind::Bandwidth),
    Kind::Link(LinkKind::Clog),
    Kind::Link(LinkKind::Swizzle),
];

impl Kind {
    /// False for faults that need at least two members.
    pub(super) fn suits_one(self) -> bool {
        !matches!(
            self,
            Self::Link(LinkKind::Partition | LinkKind::OneWay | LinkKind::Flap | LinkKind::Swizzle)
        )
    }

    pub(super) fn is_fault(self) -> bool {
        // A step of these kinds may leave the cluster unharmed. Compactions and bursts are ordinary requests, the
        // failing disk call may never happen, and a wrong clock alone has no effect.
        !matches!(
            self,
            Self::Compact
                | Self::Burst
                | Self::Machine(
                    MachineKind::FailingDisk | MachineKind::Drift | MachineKind::ClockStep
                )
        )
    }
}
