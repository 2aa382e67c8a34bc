//! Members keep data format 1, which earlier releases read, until all members have shown that they know format 2.

use std::time::Duration;

use detcd_node::storage::{MANIFEST_MAGIC, STATE_FILE};
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::components::in_format_1;
use super::tables::Tables;
use super::{Experiment, Lab, put, settings, wait};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "data formats",
    settings: |_| settings(3, |it| (it.snapshot_count, it.snapshot_catchup_entries) = (4, 1)),
    perform: |lab| perform(lab).boxed(),
};

/// A member looks at least this often whether it can raise its format.
const CHECK_INTERVAL: Duration = Duration::from_secs(12);

async fn perform(lab: Lab) -> Checked {
    let (client, cluster) = (lab.ready().await?, &lab.members.cluster);
    put(&client, "before", 0).await?;
    wait(500).await;
    cluster.kill(2);
    lab.outrun_log().await?;
    let revision = put(&client, "last", 0).await?;
    cluster.kill(3);
    for member in [1, 2] {
        cluster.kill(member);
        lab.start_on(member, &in_format_1(&lab.files(member)).await?);
    }
    lab.await_service(2).await?;
    lab.require_snapshot(2)?;
    put(&lab.connect(2).await?, "after", 0).await?;
    SimRuntime::sleep(CHECK_INTERVAL).await;
    for member in [1, 2] {
        let rows = Tables::read(&lab.files(member)[STATE_FILE]).map(|it| it.history.len() as i64);
        require(rows.as_ref().is_ok_and(|rows| *rows == revision), || {
            format!("an earlier release finds {rows:?} of {revision} rows on member {member}")
        })?;
    }
    cluster.restart(3);
    SimRuntime::sleep(CHECK_INTERVAL).await;
    for member in [1, 2] {
        let is_raised = lab.files(member)[STATE_FILE].starts_with(MANIFEST_MAGIC);
        require(is_raised, || format!("member {member} keeps data format 1"))?;
        cluster.kill(member);
        cluster.restart(member);
        lab.await_service(member).await?;
    }
    Ok(())
}
