//! Exhausts a disk or a queue. The member must refuse the excess, keep running, and accept the same work later.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::{join_all, try_join_all};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::{Experiment, Lab, REACTION, compact, defragment, put, settings};
use crate::run::operator::drills::requests::{
    accepted, answer, download_snapshot, refused, succeed,
};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENTS: [Experiment; 5] = [
    Experiment {
        name: "defragmentations on full disks",
        settings: |dice| {
            settings(1, |it| {
                (it.sizes.chunk_rows, it.sizes.unsynced_bytes) = (*dice.pick(&[2, 1_000]), 8 << 10);
            })
        },
        perform: |lab| full_during_defragmentation(lab).boxed(),
    },
    Experiment {
        name: "snapshots on full disks",
        settings: |_| {
            settings(3, |it| {
                (it.snapshot_count, it.snapshot_catchup_entries) = (20, 1);
                (it.sizes.chunk_bytes, it.sizes.unsynced_bytes) = (16 << 10, 32 << 10);
            })
        },
        perform: |lab| full_during_snapshot(lab).boxed(),
    },
    Experiment {
        name: "unread snapshots",
        settings: |_| settings(1, |_| {}),
        perform: |lab| unread_snapshots(lab).boxed(),
    },
    Experiment {
        name: "proposals without a quorum",
        settings: |_| settings(2, |it| it.election_timeout_ms = 2_000),
        perform: |lab| proposals_without_quorum(lab).boxed(),
    },
    Experiment {
        name: "quotas",
        settings: |_| settings(1, |it| it.quota_backend_bytes = QUOTA),
        perform: |lab| full_quota(lab).boxed(),
    },
];

const QUOTA: i64 = 400_000;
/// A member looks at least this often whether it can clear its alarm.
const DISARM_INTERVAL: Duration = Duration::from_secs(6);
/// The data that each experiment stores has this many values.
const VALUES: usize = 100;
const VALUE_BYTES: usize = 3_000;
const SNAPSHOTS_MAX: usize = 8;
const PROPOSALS_MAX: usize = 5_000;
const COMMIT: Duration = Duration::from_millis(300);

impl Lab {
    async fn store_values(&self) -> Checked {
        let client = self.connect(1).await?;
        try_join_all((0..VALUES).map(|it| put(&client, &it.to_string(), VALUE_BYTES))).await?;
        SimRuntime::sleep(COMMIT).await;
        Ok(())
    }

    /// Leaves `free` bytes on the disk of a member, or removes the limit.
    fn limit_disk(&self, member: usize, free: Option<u64>) {
        let disk = self.members.host(member).disk().clone();
        let capacity = free.map(|free| disk.used_bytes() + free);
        disk.set_faults(|faults| faults.capacity_bytes = capacity);
    }
}

async fn full_during_defragmentation(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    lab.store_values().await?;
    compact(&client, put(&client, "50", 0).await?).await?;
    SimRuntime::sleep(COMMIT).await;
    for free in [0, 10 << 10, 20 << 10] {
        lab.limit_disk(1, Some(free));
        let error = answer(client.maintenance().defragment(DefragmentRequest {})).await.err();
        require(error.as_ref().is_some_and(|it| it.message().contains("no space")), || {
            format!("a defragmentation with {free} free bytes gives {error:?}")
        })?;
        require(lab.is_tidy(1).await, || "a failed defragmentation leaves its copy".to_owned())?;
    }
    lab.limit_disk(1, None);
    for millis in [2, 4, 7, 11] {
        let (mut maintenance, patience) = (client.maintenance(), Duration::from_millis(millis));
        // The client gives up, perhaps in the middle of the copy.
        _ = SimRuntime::timeout(patience, maintenance.defragment(DefragmentRequest {})).await;
        put(&client, "after", 0).await?;
    }
    defragment(&client).await?;
    SimRuntime::sleep(COMMIT).await;
    require(lab.is_tidy(1).await, || "a defragmentation leaves an old file".to_owned())
}

async fn full_during_snapshot(mut lab: Lab) -> Checked {
    lab.ready().await?;
    lab.members.cluster.kill(3);
    lab.store_values().await?;
    lab.members.cluster.isolate(3);
    lab.members.cluster.restart(3);
    SimRuntime::sleep(COMMIT).await;
    let free = *lab.dice.pick(&[0, 10 << 10, 100 << 10]);
    lab.limit_disk(3, Some(free));
    lab.members.cluster.heal_all();
    SimRuntime::sleep(Duration::from_secs(2)).await;
    require(lab.becomes_tidy(3, REACTION).await, || {
        "a failed snapshot keeps its space".to_owned()
    })?;
    let has_failed = !lab.members.host(3).disk().strikes().is_empty();
    require(has_failed, || format!("a snapshot fits into {free} bytes"))?;
    lab.limit_disk(3, None);
    lab.await_service(3).await?;
    lab.require_snapshot(3)?;
    SimRuntime::sleep(COMMIT).await;
    require(lab.is_tidy(3).await, || "an installed snapshot leaves an old file".to_owned())
}

async fn unread_snapshots(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    try_join_all((0..4).map(|_| put(&client, "large", 1 << 20))).await?;
    let mut unread = Vec::new();
    for _ in 0..SNAPSHOTS_MAX {
        let mut maintenance = lab.connect_with_window(1, 1 << 10).await?.maintenance();
        unread.push(answer(maintenance.snapshot(SnapshotRequest {})).await);
    }
    require(unread.iter().all(Result::is_ok), || format!("{SNAPSHOTS_MAX} snapshots are refused"))?;
    let surplus = answer(client.maintenance().snapshot(SnapshotRequest {})).await;
    refused("a surplus snapshot", surplus, Error::RequestTooManyRequests)?;
    compact(&client, put(&client, "large", 0).await?).await?;
    defragment(&client).await?;
    drop(unread);
    SimRuntime::sleep(COMMIT).await;
    require(lab.is_tidy(1).await, || "cancelled snapshots keep the old database open".to_owned())?;
    download_snapshot(&client).await.map(drop)
}

/// A proposal counts until Raft has answered it. Writes of keys would wait for their turns before this limit.
async fn proposals_without_quorum(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    lab.members.host(2).pause();
    let propose = async |_| {
        let status =
            answer(client.lease().lease_grant(LeaseGrantRequest { ttl: 600, id: 0 })).await.err();
        status.map(|status| Error::from_status(&status))
    };
    let resuming = async {
        SimRuntime::sleep(Duration::from_millis(500)).await;
        lab.members.host(2).resume();
    };
    let (errors, ()) =
        tokio::join!(biased; join_all((0..PROPOSALS_MAX + 10).map(propose)), resuming);
    let errors: Vec<_> = errors.into_iter().flatten().collect();
    require(errors == [Some(Error::RequestTooManyRequests); 10], || {
        format!("{} proposals fail instead of 10, first with {:?}", errors.len(), errors.first())
    })?;
    try_join_all((0..20).map(|_| put(&client, "after", 0))).await.map(drop)
}

/// The alarm NOSPACE stays until a tenth of the quota is free.
async fn full_quota(lab: Lab) -> Checked {
    let (client, mut keys) = (lab.ready().await?, 0);
    while put(&client, &format!("{keys:03}"), VALUE_BYTES).await.is_ok() {
        keys += 1;
        require(keys * VALUE_BYTES <= QUOTA as usize, || "the puts exceed the quota".to_owned())?;
    }
    require(keys * VALUE_BYTES > QUOTA as usize * 9 / 10, || format!("only {keys} values fit"))?;
    try_deletion_above_quota(&lab, keys - 1).await?;
    for (free_percent, is_cleared) in [(4, false), (16, true)] {
        let end = format!("{:03}", keys * free_percent / 100);
        let delete = DeleteRangeRequest::between("000", end);
        let header = succeed("a deletion", client.kv().delete_range(delete)).await?.header;
        compact(&client, header.unwrap_or_default().revision).await?;
        defragment(&client).await?;
        SimRuntime::sleep(DISARM_INTERVAL).await;
        let case = format!("a put with {free_percent}% of the quota free");
        match answer(client.kv().put(PutRequest::new("small", ""))).await {
            given if is_cleared => drop(accepted(&case, given)?),
            given => refused(&case, given, Error::NoSpace)?,
        }
    }
    Ok(())
}

async fn try_deletion_above_quota(lab: &Lab, key: usize) -> Checked {
    let set_quota = async |quota| {
        let reloaded =
            lab.members.cluster.reload(1, move |it| it.quota_backend_bytes = quota).await;
        require(reloaded == Some(Ok(())), || format!("a new quota gives {reloaded:?}"))
    };
    set_quota(QUOTA / 2).await?;
    let success = vec![DeleteRangeRequest::key(format!("{key:03}")).into()];
    let mut kv = lab.connect(1).await?.kv();
    succeed("a deletion above the quota", kv.txn(TxnRequest { success, ..Default::default() }))
        .await?;
    set_quota(QUOTA).await
}
