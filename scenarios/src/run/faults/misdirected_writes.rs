//! Implements the step `misdirect-write`: a member's next write goes to a wrong offset. The data is missing at the
//! intended offset and overwrites other data. In contrast, `stray-write` (see `data_corruption`) only overwrites a
//! stored sector and does not affect the member's own writes.
//!
//! The member keeps running from memory, but the run counts it as lost, as after any corruption: the cluster must not
//! depend on data that the member acknowledged but does not have. On reading the damage, the member must stop. It must
//! never rejoin with less data than it acknowledged.
//!
//! A member cannot detect that the *last* write to its log is missing, because the log then looks as if the power had
//! failed earlier. In this case, the run does not restart the member, as if its disk were lost, and records this
//! decision. If anything durable follows the write, the log's frames prove the gap. The run then restarts the member,
//! which must refuse to run.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_node::observer::Observation;
use sim::Host;
use sim::cluster::Record;
use sim::disk::{Aim, Astray};

use super::data_corruption::LOG;
use super::fault_log::{FaultId, Place};
use crate::run::checks::allowed_stops::FOREVER;
use crate::run::checks::rejoins;
use crate::run::cluster::members::Members;
use crate::run::cluster::quorum;
use crate::step::MachineFaultKind;

const KIND: MachineFaultKind = MachineFaultKind::MisdirectWrite;

/// A write that will go to a wrong offset.
#[derive(Debug)]
pub(crate) struct PendingMisdirection {
    member: usize,
    at: Duration,
    fault: FaultId,
    /// How many writes the disk had misdirected before this fault was registered.
    before: u64,
}

/// What a log reveals about misdirected writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogState {
    /// Nothing is missing.
    Intact,
    /// Later durable data proves that a write is missing.
    DetectableGap,
    /// The last write is missing, which the log cannot reveal.
    UndetectableLoss,
}

/// Misdirects the member's next write to a file whose name pattern starts with `files`. Empty means any file.
pub(crate) fn misdirect_write(members: &Members, member: usize, files: &str) {
    if members.aimed.lock().iter().any(|aimed| aimed.member == member) {
        members
            .steps
            .skip_current(format!("a misdirected write is already pending on member {member}"));
        return;
    }
    if !members.disks.is_damaged(member) && !quorum::can_spare(members, member) {
        members.steps.skip_current(format!("the quorum may need the data of member {member}"));
        return;
    }
    members.may_stop(member, Some(FOREVER));
    let host = members.host(member);
    let disk = host.disk();
    let before = disk.counters().writes_astray;
    disk.set_faults(|faults| faults.write_misdirected = Aim::next(files));
    let whose = if files.is_empty() { "any file".to_owned() } else { format!("{files}*") };
    let text = format!("the next write of member {member} to {whose} is misdirected");
    let at = members.world.true_time();
    let fault = members.log.begin_curable(Place::Disk, Some(member), None, text);
    members.disks.misdirect(member);
    members.aimed.lock().push(PendingMisdirection { member, at, fault, before });
}

/// Ends all pending misdirections, and records for each whether a write triggered it. If none did, the fault caused
/// no damage.
pub(crate) fn settle_writes(members: &Members) {
    let aimed = std::mem::take(&mut *members.aimed.lock());
    for PendingMisdirection { member, at, fault, before } in aimed {
        members.log.end(fault);
        let is_old_disk = members.cluster.is_here(member) && !members.disks.is_lost(member);
        if members.host(member).disk().counters().writes_astray > before {
            members.steps.count_executed(KIND);
        } else {
            members.steps.count_skipped(
                KIND,
                &format!("member {member} made no further write to a matching file"),
            );
            if is_old_disk {
                members.disks.was_not_misdirected(member);
                members.allowed_stops.lock().withdraw(member, at);
            }
        }
    }
}

/// Returns the time and a message for each member that started despite a gap in its log.
pub(crate) fn undetected(members: &Members) -> Vec<(Duration, String)> {
    forbidden_starts(&members.disks.all_that_must_refuse(), &members.records())
}

/// Determines what the log on the host's disk reveals about misdirected writes.
pub(crate) fn log_state(host: &Host) -> LogState {
    let disk = host.disk();
    let astray = disk.astray();
    if astray.is_empty() {
        return LogState::Intact;
    }
    judge(&astray, &disk.durable_names())
}

/// Returns the time and a message for each start that succeeded although `must_refuse` lists it.
fn forbidden_starts(
    must_refuse: &BTreeSet<(usize, u64)>,
    records: &[Record],
) -> Vec<(Duration, String)> {
    let must_not = |record: &&Record| {
        matches!(record.observation, Observation::Started { .. })
            && must_refuse.contains(&(record.member, record.incarnation))
            && !rejoins::is_fresh(record, records)
    };
    let told = |record: &Record| {
        let message = format!(
            "member {} started, although a misdirected write left a gap in its log and later durable data \
             makes the gap detectable",
            record.member
        );
        (record.time, message)
    };
    records.iter().filter(must_not).map(told).collect()
}

/// Determines whether a member can detect the misdirected writes in its log. A later log file proves a loss, because
/// each file records where its predecessor ends. Only files with durable names count, because others may not exist
/// after a power loss.
fn judge(astray: &[Astray], durable_names: &[String]) -> LogState {
    // Set-aside files and `wal-torn-tail` also begin with `wal-`, but are not part of the log.
    let is_log =
        |name: &str| name.starts_with(LOG) && name.trim_end_matches(".tmp").ends_with(".log");
    let is_proven = |stray: &Astray, file: &str| {
        let is_later =
            |name: &String| is_log(name) && !name.ends_with(".tmp") && name.as_str() > file;
        stray.is_followed || durable_names.iter().any(is_later)
    };
    let mut state = LogState::Intact;
    for stray in astray {
        let Some(file) = stray.file.as_deref().filter(|file| is_log(file)) else {
            continue;
        };
        if !is_proven(stray, file) {
            return LogState::UndetectableLoss;
        }
        if stray.is_missing {
            state = LogState::DetectableGap;
        }
    }
    state
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::test_records::{record, started};

    fn astray(file: Option<&str>, is_missing: bool, is_followed: bool) -> Astray {
        Astray { file: file.map(str::to_owned), meant: 600, landed: 1024, is_missing, is_followed }
    }

    #[test]
    fn a_missing_log_write_is_detectable_only_if_durable_data_follows() {
        let names = ["state.redb", "wal-1.log", "wal-2.log.tmp"].map(str::to_owned);
        for (case, file, is_missing, is_followed, state) in [
            ("the last write", Some("wal-1.log"), true, false, LogState::UndetectableLoss),
            ("later data", Some("wal-1.log"), true, true, LogState::DetectableGap),
            ("a later file", Some("wal-0.log"), true, false, LogState::DetectableGap),
            ("no data is missing", Some("wal-1.log"), false, true, LogState::Intact),
            ("set aside", Some("wal-1.log.damaged-1"), true, true, LogState::Intact),
            ("the file is gone", None, true, false, LogState::Intact),
            ("not a log", Some("state.redb"), true, false, LogState::Intact),
        ] {
            assert_eq!(judge(&[astray(file, is_missing, is_followed)], &names), state, "{case}");
        }
    }

    #[test]
    fn a_start_despite_a_gap_is_reported_with_its_time() {
        let start = |at| record(at, started([0; 3], 0));
        let records = [(1, 2, 0), (2, 3, 1), (3, 2, 1), (4, 2, 2)]
            .map(|(at, member, incarnation)| Record { member, incarnation, ..start(at) });
        let found = forbidden_starts(&BTreeSet::from([(2, 1)]), &records);
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].0, Duration::from_micros(3));
        assert!(found[0].1.starts_with("member 2 started, although"), "{found:?}");
        assert!(forbidden_starts(&BTreeSet::new(), &records).is_empty());
    }

    #[test]
    fn an_undetectable_loss_takes_precedence_over_a_detectable_gap() {
        let one = |is_followed| astray(Some("wal-1.log"), true, is_followed);
        assert_eq!(judge(&[one(true), one(false)], &[]), LogState::UndetectableLoss);
    }
}
