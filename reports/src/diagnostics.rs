//! The content of a failed run's report page as plain data: timeline, tables, log and script.

use serde::{Deserialize, Serialize};

use crate::chart::Chart;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Diagnostics {
    pub timeline: Timeline,
    /// The time span around the finding that the page shows in detail, in microseconds.
    pub focus: Option<(u64, u64)>,
    /// The build profile of the program.
    #[serde(default)]
    pub profile: Option<String>,
    /// The events around the finding in a table.
    #[serde(default)]
    pub plot: Plot,
    /// The state of the members at the time of the finding, if that was before the end of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members_then: Option<TableAt>,
    pub members: Table,
    /// A table of the assumptions that the run makes about faults. Each row gives an assumption, its limit, and the
    /// related faults of this run.
    #[serde(default)]
    pub ledger: Table,
    pub statistics: Vec<(String, String)>,
    /// Notes for the reader about what was omitted from the timeline.
    #[serde(default)]
    pub left_out: Vec<String>,
    /// Measurements over time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub charts: Vec<Chart>,
    pub script: String,
    /// The log around the finding, one line per event.
    pub log: Vec<String>,
    /// The command that shrinks the run, if it can be shrunk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrink_command: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<Shrunk>,
    /// Further tables about the finding, such as the log of one member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sections: Vec<Section>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Section {
    pub title: String,
    /// The explanation below the table.
    pub note: String,
    pub table: Table,
}

/// The smallest known script with the same finding.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shrunk {
    /// The path of the script, relative to the page.
    pub script: String,
    pub seed: u64,
    /// The size of the original run, in words.
    pub before: String,
    pub after: String,
    /// The faults of the script, and whether each is necessary.
    pub faults: Table,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Table {
    pub columns: Vec<String>,
    pub rows: Vec<Vec<String>>,
}

/// A table that shows the state at one time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableAt {
    pub at_us: u64,
    pub table: Table,
}

/// A table of events, sorted by time, with one column for each actor, such as a client or a member.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Plot {
    pub actors: Vec<String>,
    pub rows: Vec<PlotRow>,
    /// The number of events near the finding that the table omits.
    pub left_out: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlotRow {
    pub at_us: u64,
    /// Whether the row is evidence for the finding.
    pub is_witness: bool,
    /// One cell for each actor; most are empty.
    pub cells: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Timeline {
    pub end_us: u64,
    pub lanes: Vec<Lane>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaneGroup {
    Finding,
    Fault,
    Member,
    Client,
    Watch,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    pub group: LaneGroup,
    pub name: String,
    pub bars: Vec<Bar>,
    pub marks: Vec<Mark>,
}

/// An event with a duration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bar {
    pub from_us: u64,
    /// `None` if the event had not ended by the end of the run.
    pub to_us: Option<u64>,
    pub tone: Tone,
    /// A short text inside the bar, shown if it fits.
    pub label: String,
    /// The tooltip.
    pub title: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub at_us: u64,
    pub tone: Tone,
    /// The tooltip.
    pub title: String,
}

/// The category of a bar or mark, which determines its colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Tone {
    Good,
    Refused,
    /// The outcome is unknown.
    Unknown,
    /// Evidence for a finding.
    Witness,
    Leader,
    Candidate,
    Follower,
    Down,
    Fault,
    Event,
    /// A minor event, such as a member's start, a progress notification or a snapshot.
    Quiet,
}

impl Tone {
    pub fn class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
            Self::Witness => "witness",
            Self::Leader => "leader",
            Self::Candidate => "candidate",
            Self::Follower => "follower",
            Self::Down => "down",
            Self::Fault => "fault",
            Self::Event => "event",
            Self::Quiet => "quiet",
        }
    }

    /// The text in the legend.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Good => "answered",
            Self::Refused => "refused",
            Self::Unknown => "outcome unknown",
            Self::Witness => "evidence for the finding",
            Self::Leader => "leader",
            Self::Candidate => "candidate",
            Self::Follower => "follower",
            Self::Down => "down or paused",
            Self::Fault => "fault",
            Self::Event => "watch event",
            Self::Quiet => "start, progress, snapshot",
        }
    }

    pub const ALL: [Self; 11] = [
        Self::Good,
        Self::Refused,
        Self::Unknown,
        Self::Witness,
        Self::Leader,
        Self::Candidate,
        Self::Follower,
        Self::Down,
        Self::Fault,
        Self::Event,
        Self::Quiet,
    ];
}
