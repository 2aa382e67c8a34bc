//! Moves the leadership of a cluster that compacts its history by time.

use std::time::Duration;

use detcd_node::config::Retention;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::log::Transcript;

use super::{Experiment, Lab, put, settings};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "compactions under new leaders",
    settings: |_| settings(2, |it| it.auto_compaction = Retention::Period(PERIOD)),
    perform: |lab| perform(lab).boxed(),
};

const PERIOD: Duration = Duration::from_secs(2);

/// Only the leader compacts, at most once per period. A follower keeps its own records, so it continues at once when it
/// leads.
async fn perform(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    // The cluster version and the names of the members come first.
    SimRuntime::sleep(PERIOD / 2).await;
    let (applied, transcript) = (lab.members.status(1).applied, Transcript::begin());
    let compacted = || lab.members.cluster.look(2, 0).map(|view| view.compact_revision);
    let revision = put(&client, "a", 0).await?;
    SimRuntime::sleep(4 * PERIOD).await;
    let (entries, warnings) =
        (lab.members.status(1).applied - applied, transcript.lines("automatic compaction"));
    require(compacted() == Some(revision) && entries <= 1 + 4 && warnings.is_empty(), || {
        format!("four periods give {:?}, {entries} entries and {warnings:?}", compacted())
    })?;

    let revision = put(&client, "a", 0).await?;
    SimRuntime::sleep(PERIOD * 5 / 4).await;
    put(&client, "a", 0).await?;
    lab.make_leader(2).await?;
    SimRuntime::sleep(PERIOD / 5).await;
    require(compacted() == Some(revision), || {
        format!("a new leader has compacted {:?} instead of {revision}", compacted())
    })
}
