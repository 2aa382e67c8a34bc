//! Executes the accidents with volumes, and judges the runs that have them.
//!
//! Accidents break Raft's assumptions, so such a run may have several histories. Its checkers demand three things:
//!
//! 1. An acknowledged write is lost only if no member could have known of it.
//! 2. Members that have been connected for some seconds do not serve two histories, and report their conflict.
//! 3. The store never removes the last copy of acknowledged data, and never prefers a changed value to the true one.
//!
//! The checkers use only what the harness knows: what each volume holds (`volumes`), which states the members have
//! reached (`histories`), who could talk to whom (`contact`), and what the clients were told (`promises`).

mod contact;
mod files;
mod histories;
mod ledger;
mod probes;
mod promises;
mod recovery;
mod replayed;
mod volumes;

use std::collections::BTreeMap;
use std::time::Duration;

use jepsen_like::checker::raft;
use jepsen_like::history::History;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::{ClientHost, Record};

use self::files::Part;
use self::ledger::Ledger;
use self::promises::Promises;
use self::volumes::{Cause, Volume};
use super::checks::findings::Findings;
use super::checks::judge;
use super::cluster::member_events;
use super::cluster::members::Members;
use super::faults::fault_log::Place;
use super::operator::mistakes::{Files, files_of, write_all};
use super::shared::Shared;
use crate::dice::Dice;
use crate::plan::Plan;
use crate::step::{Accident, VolumeDamage};
use crate::workload::Recorder;

const POLL: Duration = Duration::from_millis(50);
/// The election timeouts in which a member must notice a conflict, or that it has no quorum.
const GRACE_TIMEOUTS: u32 = 10;

#[derive(Debug, Clone, Default)]
struct SavedVolume {
    files: Files,
    volume: Volume,
}

#[derive(Debug, Default)]
struct Shelf {
    /// By name and by member.
    named: BTreeMap<String, BTreeMap<usize, SavedVolume>>,
    /// What each member had before it got the volume of another member.
    displaced: BTreeMap<usize, SavedVolume>,
    first_accident: Option<Duration>,
}

/// Clones share the state.
#[derive(Debug, Clone)]
pub(crate) struct Accidents {
    members: Members,
    findings: Findings,
    client: ClientHost,
    ledger: Shared<Ledger>,
    shelf: Shared<Shelf>,
    grace: Duration,
}

impl Accidents {
    pub(super) fn new(plan: &Plan, members: &Members, findings: &Findings) -> Self {
        Self {
            members: members.clone(),
            findings: findings.clone(),
            client: members.client("prober"),
            ledger: Shared::new(Ledger::new(plan, members, findings)),
            shelf: Shared::default(),
            grace: (plan.cluster.election_timeout + plan.cluster.speeds.slack()) * GRACE_TIMEOUTS,
        }
    }

    /// Follows the members for as long as the run lasts.
    pub(super) async fn watch<T>(&self) -> T {
        let mut probed = BTreeMap::new();
        loop {
            SimRuntime::sleep(POLL).await;
            self.ledger.lock().update();
            for member in self.members.all() {
                let since = self.ledger.lock().contact.outnumbered_since(member);
                if let Some(since) = since.filter(|since| *since + self.grace <= self.now())
                    && probed.insert(member, since) != Some(since)
                {
                    drop(self.client.host().spawn(self.clone().expect_no_leader(member, since)));
                }
            }
        }
    }

    pub(super) async fn strike(&self, member: usize, accident: &Accident, dice: &mut Dice) {
        let outcome = match accident {
            Accident::Copy(name) => {
                self.shelve(name, member, self.copy(member));
                Ok(format!("is copied as {name}"))
            }
            Accident::Detach(name) => {
                self.shelve(name, member, self.stop_and_copy(member));
                self.attach(member, SavedVolume::default());
                Ok(format!("is detached as {name}"))
            }
            Accident::Attach(name) => self.attach_named(member, name),
            Accident::Damage(damage) => self.damage(member, *damage, dice).await,
        };
        match outcome {
            Ok(text) => {
                self.members.log.blink(Place::Disk, format!("volume of {member} {text}"));
                self.members.steps.count_executed(accident.kind());
            }
            Err(reason) => self.members.steps.count_skipped(accident.kind(), &reason),
        }
    }

    /// Adds the findings of all checkers that need the whole run.
    pub(super) fn judge(&self, plan: &Plan, recorder: &Recorder, records: &[Record]) {
        self.ledger.lock().update();
        self.check_raft(records);
        let (members, findings, grace) = (&self.members, &self.findings, self.grace);
        let (ledger, options) = (&*self.ledger.lock(), judge::options(plan));
        let clients = History::from(recorder.events_from(0));
        Promises { ledger, members, findings, options, grace }.check(&clients, records);
    }

    /// The records for which Raft's assumptions hold.
    pub(super) fn before<'a>(&self, records: &'a [Record]) -> &'a [Record] {
        let end = self.shelf.lock().first_accident.unwrap_or(Duration::MAX);
        &records[..records.partition_point(|record| record.time < end)]
    }

    fn check_raft(&self, records: &[Record]) {
        let (names, faults) = (|id| self.members.number(id), self.members.log.from(0));
        let events = member_events::merge(&names, self.before(records), &faults, Vec::new());
        self.findings.check(events, |history| raft::check(history).violation().cloned());
    }

    fn now(&self) -> Duration {
        self.members.world.true_time()
    }

    fn shelve(&self, name: &str, member: usize, saved: SavedVolume) {
        self.shelf.lock().named.entry(name.to_owned()).or_default().insert(member, saved);
    }

    fn copy(&self, member: usize) -> SavedVolume {
        let mut ledger = self.ledger.lock();
        ledger.update();
        let files = files_of(self.members.host(member).disk());
        let mut volume = ledger.volumes.of(member).clone();
        volume.owner = files::has_log(&files).then(|| volume.owner.unwrap_or(member));
        SavedVolume { files, volume }
    }

    fn stop_and_copy(&self, member: usize) -> SavedVolume {
        if self.members.is_up(member) {
            self.members.processes.kill(member);
        }
        self.copy(member)
    }

    fn attach_named(&self, member: usize, name: &str) -> Result<String, String> {
        let saved = self.shelf.lock().named.get(name).and_then(|saved| {
            let (source, saved) = saved.get_key_value(&member).or(saved.first_key_value())?;
            Some((*source, saved.clone()))
        });
        let (source, saved) = saved.ok_or(format!("no volume was saved as {name}"))?;
        let before = self.stop_and_copy(member);
        if before.volume.owner.is_none_or(|owner| owner == member) {
            self.shelf.lock().displaced.insert(member, before);
        }
        self.attach(member, saved);
        Ok(format!("is replaced by {name}, which was saved from {source}"))
    }

    fn attach(&self, member: usize, SavedVolume { files, volume }: SavedVolume) {
        self.write(member, &files);
        let mut ledger = self.ledger.lock();
        ledger.release_files(member);
        ledger.volumes.attach(member, volume, self.now());
    }

    fn write(&self, member: usize, files: &Files) {
        self.shelf.lock().first_accident.get_or_insert(self.now());
        self.members.cluster.observed().tolerate_violations();
        self.members.cluster.lose_disk(member);
        write_all(&self.members.host(member).disk().mount(), files);
    }

    async fn damage(
        &self,
        member: usize,
        damage: VolumeDamage,
        dice: &mut Dice,
    ) -> Result<String, String> {
        let mut saved = self.stop_and_copy(member);
        let unsuitable = || format!("member {member} has no data for `{}`", damage.name());
        if damage == VolumeDamage::Value {
            let changing = files::change_value(&self.members.world, &mut saved.files, dice);
            let change = changing.await.ok_or_else(unsuitable)?;
            let text = format!("gets another value at revision {}", change.revision);
            // A restart loop may have started the member meanwhile.
            self.stop_and_copy(member);
            saved.volume.wrong_values.insert(self.ledger.lock().changed_values.len());
            self.ledger.lock().changed_values.push(change);
            self.attach(member, saved);
            return Ok(text);
        }
        let (part, place) =
            files::corrupt(&mut saved.files, damage, dice).ok_or_else(unsuitable)?;
        self.write(member, &saved.files);
        let volumes = &mut self.ledger.lock().volumes;
        match part {
            Part::Database => volumes.of_mut(member).damaged_at = Some(self.now()),
            Part::Log | Part::LogEnd => volumes.open_gap(member, Cause::Damaged(part), self.now()),
        }
        Ok(format!("is damaged ({}): {place}", damage.name()))
    }
}
