//! The mistake that only a comparison of the members' data reveals.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType, CompactionRequest};
use detcd_machine::{KeyValue, Revision, Row};
use detcd_node::config::Config;
use detcd_node::observer::Observation;
use detcd_node::runtime::Disk;
use detcd_node::storage::{self, ChunkSize, StateBuilder, Storage};
use detcd_node::wal::{self, Log};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::Record;

use super::{ATTEMPT, CarelessOperator, Checked, Trouble, require};

const KEY: &str = "edited";
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Longer than any flush interval.
const COMMIT_TIME: Duration = Duration::from_millis(1_500);

/// A corruption check. A run enables only one, because a working check would hide a broken one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Check {
    Initial,
    Periodic,
    Compaction,
}

impl Check {
    fn enable(self, config: &mut Config) {
        config.auto_compaction = Config::default().auto_compaction;
        // A snapshot from the leader would repair the database.
        config.snapshot_count = Config::default().snapshot_count;
        config.initial_corrupt_check = self == Self::Initial;
        config.corrupt_check_time =
            if self == Self::Periodic { CHECK_INTERVAL } else { Duration::ZERO };
        config.compact_hash_check = self == Self::Compaction;
        config.compact_hash_check_time = CHECK_INTERVAL;
    }
}

impl CarelessOperator {
    /// The edited follower must refuse to start, or the leader must raise the alarm CORRUPT for that follower.
    pub(super) async fn edit_database(&mut self) -> Checked {
        let voters = self.voters();
        if !voters.iter().copied().eq(1..=self.cluster().founders())
            || !self.client.slack().is_zero()
        {
            return Err(Trouble::Unsuitable);
        }
        let check = *self.dice.pick(&[Check::Initial, Check::Periodic, Check::Compaction]);
        voters.iter().for_each(|member| self.cluster().kill(*member));
        for member in &voters {
            self.cluster().restart_founder_with(*member, |config| check.enable(config));
        }
        for member in &voters {
            self.write(*member, KEY).await?;
        }
        SimRuntime::sleep(COMMIT_TIME).await;
        let (leader, follower) = self.leader_and_spare_follower()?;
        let live = self.keys(leader)?.into_iter().find(|live| live.key == KEY);
        let revision = live.ok_or(Trouble::Unsuitable)?.mod_revision;

        self.cluster().kill(follower);
        let disk = self.members.host(follower).disk().clone();
        let row = |_: &[_]| Some(Revision { main: revision, sub: 0 });
        send_wrapper::SendWrapper::new(edit_value(Arc::new(disk.mount()), row, "wrong".into()))
            .await
            .ok_or(Trouble::Unsuitable)?;
        disk.kill();
        self.cluster().restart_founder_with(follower, |config| check.enable(config));
        if check == Check::Initial {
            self.wait_until(self.limit, || !self.members.is_up(follower)).await;
            let is_refusal = |record: &Record| {
                matches!(&record.observation, Observation::Failed { reason }
                    if record.member == follower && reason.contains("data inconsistency"))
            };
            return require(self.members.records().iter().any(is_refusal), || {
                format!("member {follower} does not report its wrong value at the start")
            });
        }
        let member_id = self.members.id(follower).ok_or(Trouble::Unsuitable)?;
        let expected = [AlarmMember { member_id, alarm: AlarmType::Corrupt.into() }];
        let compacted = (check == Check::Compaction).then_some(revision);
        let alarms = self.wait_for_alarms(leader, compacted).await.unwrap_or_default();
        require(alarms == expected, || {
            format!("the {check:?} check raises {alarms:?} for a wrong value on member {follower}")
        })
    }

    /// First compacts the history up to the revision `compacted`, if there is one.
    async fn wait_for_alarms(
        &self,
        member: usize,
        compacted: Option<i64>,
    ) -> Option<Vec<AlarmMember>> {
        let waiting = async {
            let client = self.client.api(member, ATTEMPT).await.ok()?;
            if let Some(revision) = compacted {
                client.kv().compact(CompactionRequest { revision, physical: false }).await.ok()?;
            }
            loop {
                SimRuntime::sleep(CHECK_INTERVAL).await;
                let list = AlarmRequest { action: AlarmAction::Get.into(), ..Default::default() };
                let alarms = client.maintenance().alarm(list).await.ok()?.into_inner().alarms;
                if !alarms.is_empty() {
                    return Some(alarms);
                }
            }
        };
        SimRuntime::timeout(self.limit, waiting).await.ok()?
    }
}

/// Replaces the value of the row that `choose` selects, and returns its revision. `None` if there is no such value.
pub(crate) async fn edit_value(
    disk: Arc<dyn Disk>,
    choose: impl FnOnce(&[(Revision, Row)]) -> Option<Revision>,
    value: Bytes,
) -> Option<Revision> {
    let identity = Log::<SimRuntime>::identify(disk.clone()).await.ok()??;
    let (log, _) =
        Log::<SimRuntime>::open(disk.clone(), identity, wal::Options::default()).await.ok()?;
    let wal::Identity { cluster_id, member_id } = identity;
    let (identity, options) =
        (storage::Identity { cluster_id, member_id }, storage::Options::default());
    let (storage, _) =
        Storage::<SimRuntime>::open(disk.clone(), identity, options, log.watch_durable())
            .await
            .ok()?;
    let mut pinned = storage.pinned::<Vec<(Revision, Row)>>().await.ok()?;
    let mut rows = pinned.rows(ChunkSize { rows: usize::MAX, bytes: usize::MAX }).await.ok()??;
    storage.stop().await;
    let revision = choose(&rows)?;
    let (_, Row::Value(kv)) = rows.iter_mut().find(|(at, _)| *at == revision)? else {
        return None;
    };
    *kv = Arc::new(KeyValue { value, ..KeyValue::clone(kv) });
    for name in disk.list().ok()?.iter().filter(|name| storage::owns(name)) {
        disk.remove(name).ok()?;
    }
    let mut builder = StateBuilder::new(&*disk, identity).ok()?;
    builder.meta(pinned.meta().iter().cloned());
    rows.iter().try_for_each(|(at, row)| builder.row(*at, row.into())).ok()?;
    builder.finish(pinned.last_applied()).ok().map(|()| revision)
}
