//! Turns the records of simulation runs into reports.
//!
//! A [`Campaign`] is plain data. [`write()`] creates an index page and a page for every failed run, both as HTML and as
//! text. It also writes JUnit XML, and the records as JSON. During a campaign, [`ResultsWriter`] appends each result to
//! a file; [`merge()`] combines the files of several processes. An HTML page is one file without scripts or network
//! access, for light and dark mode.
//!
//! This package depends on neither the store nor the simulator or the checkers, so it can report on both simulated and
//! real clusters.

mod chart;
mod diagnostics;
mod failed_runs;
mod html;
mod junit;
mod ledger;
mod merge;
mod record;
mod results;
mod shard;
mod skipped_steps;
mod text;
mod text_index;
mod text_table;
mod trim;
mod write;

pub use self::chart::{Chart, ChartLine};
pub use self::diagnostics::{
    Bar, Diagnostics, Lane, LaneGroup, Mark, Plot, PlotRow, Section, Shrunk, Table, TableAt,
    Timeline, Tone,
};
pub use self::html::{failure_page, html_document, index_page};
pub use self::junit::junit;
pub use self::ledger::Ledger;
pub use self::merge::{MergeError, merge};
pub use self::record::{
    Campaign, Counts, Coverage, Finding, MinimumCount, Run, Scenario, Verdict, When, micros,
};
pub use self::results::{Origin, Results, ResultsError, ResultsWriter};
pub use self::shard::{Shard, ShardError};
pub use self::skipped_steps::{SparedSteps, spared_steps};
pub use self::text::{failure_text, grouped, omitted_findings, seconds, shown_findings};
pub use self::text_index::index_text;
pub use self::write::{Written, failure_name, write};
pub use text_table::aligned;
#[deprecated(note = "use `Diagnostics`")]
pub type Story = Diagnostics;
#[deprecated(note = "use `MinimumCount`")]
pub type Floor = MinimumCount;
