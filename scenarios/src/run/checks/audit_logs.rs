//! Makes the disks of the members' audit logs fail, and adds the logs to the history.

use std::time::Duration;

use detcd_audit::{Filter, Patterns};
use detcd_node::observer::Observation;
use jepsen_like::history::{AuditLog, MaintenanceLine, MaintenanceRecord};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::Record;
use sim::random::Stream;

use super::findings::{DETAILS, Findings};
use crate::dice::Dice;
use crate::run::cluster::members::Members;
use crate::run::model_log::ModelLog;
use crate::workload::{Recorder, StopSign};
use jepsen_like::calls::Timeline;

/// One of the workload's keys.
const EXCLUDED: &str = "k0001";
/// The time in which an applied change must reach the audit log's disk.
const DELAY: Duration = Duration::from_millis(200);
/// A member repeats a failed write after this time.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(crate) fn filter() -> Filter {
    Filter { prefixes: Patterns::parse("", EXCLUDED), ..Filter::default() }
}

/// Makes some writes fail until `stop` is raised. Returns when the members have had time to repeat them.
pub(crate) async fn disturb(members: Members, stop: StopSign) {
    let mut dice = Dice::new(members.world.streams().source(Stream::Fault, "audit disks"));
    while !stop.is_raised() {
        let (member, files) = (
            *dice.pick(&members.all().collect::<Vec<_>>()),
            *dice.pick(&["audit.log", "audit.log", "audit-position"]),
        );
        members.cluster.fail_audit_writes(member, files, dice.below(3) as u32);
        SimRuntime::sleep(dice.millis(200..=1_500)).await;
    }
    (1..=members.cluster.size())
        .for_each(|member| members.cluster.fail_audit_writes(member, "", 0));
    SimRuntime::sleep(RETRY_PAUSE).await;
}

pub(crate) async fn record(
    members: &Members,
    recorder: &Recorder,
    model: &ModelLog,
    findings: &Findings,
) {
    let revision = |member| Some((member, members.cluster.look(member, 0)?.revision));
    let revisions: Vec<_> = members.all().filter_map(revision).collect();
    SimRuntime::sleep(DELAY).await;
    let time = members.world.true_time().as_micros() as u64;
    for (member, revision) in revisions {
        let mut log = AuditLog {
            revision,
            excluded: vec![EXCLUDED.to_owned()],
            has_crashed: members.cluster.audit_crashes(member) > 0,
            text: members.cluster.audit_log(member),
            ..AuditLog::default()
        };
        note_jumps(&mut log, members.records().iter().filter(|record| record.member == member));
        if let Some(line) = model.timeline(|timeline| line_with_wrong_user(&log.text, timeline)) {
            findings.add(
                "audit users",
                format!("an audit log names the wrong user{DETAILS}member {member}: {line}"),
            );
        }
        log.text =
            log.text.lines().map(|line| as_root(line).unwrap_or(line.to_owned()) + "\n").collect();
        let record = MaintenanceRecord::Audit(log);
        recorder.upkeep(MaintenanceLine { time, called: time, member: member as u64, record });
    }
}

/// The callers' check ties the user of each entry to its call.
fn line_with_wrong_user(text: &str, timeline: &Timeline) -> Option<String> {
    let is_wrong = |line: &str| {
        let line: serde_json::Value = serde_json::from_str(line).ok()?;
        let (revision, entries) = (line["revision"].as_i64()?, timeline.entries());
        let entry = entries.get(entries.partition_point(|entry| entry.revision < revision))?;
        Some(line["user"].as_str() != entry.command.as_ref()?.by.name())
    };
    text.lines().find(|line| is_wrong(line) == Some(true)).map(String::from)
}

/// The history does not know the callers' users, and counts their calls as those of root.
fn as_root(line: &str) -> Option<String> {
    let mut line: serde_json::Value = serde_json::from_str(line).ok()?;
    *line.get_mut("user").filter(|user| user.is_string())? = "root".into();
    Some(line.to_string())
}

fn note_jumps<'a>(log: &mut AuditLog, records: impl Iterator<Item = &'a Record>) {
    let mut applied = 0;
    for record in records {
        match record.observation {
            Observation::Started { applied: stored, .. } => log.has_crashed |= stored < applied,
            Observation::Restored { revision, .. } => log.starts.push(revision),
            Observation::SnapshotInstalled { revision, .. } => log.snapshots.push(revision),
            Observation::Applied { index, .. } => applied = index,
            _ => {}
        }
    }
}
