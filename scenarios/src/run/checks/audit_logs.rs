//! Adds the members' audit logs to the history.

use std::time::Duration;

use detcd_audit::{Filter, Patterns};
use jepsen_like::history::{MaintenanceLine, MaintenanceRecord};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use crate::run::cluster::members::Members;
use crate::workload::Recorder;

/// One of the workload's keys.
const EXCLUDED: &str = "k0001";
/// The time in which an applied change must reach the audit log's disk.
const DELAY: Duration = Duration::from_millis(200);

pub(crate) fn filter() -> Filter {
    Filter { prefixes: Patterns::parse("", EXCLUDED), ..Filter::default() }
}

pub(crate) async fn record(members: &Members, recorder: &Recorder) {
    let revision = |member| Some((member, members.cluster.look(member, 0)?.revision));
    let revisions: Vec<_> = members.all().filter_map(revision).collect();
    SimRuntime::sleep(DELAY).await;
    let time = members.world.true_time().as_micros() as u64;
    for (member, revision) in revisions {
        let (excluded, text) = (vec![EXCLUDED.to_owned()], members.cluster.audit_log(member));
        let record = MaintenanceRecord::Audit { revision, excluded, text };
        recorder.upkeep(MaintenanceLine { time, called: time, member: member as u64, record });
    }
}
