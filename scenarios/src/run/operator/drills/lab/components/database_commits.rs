//! Checks when a database commits, and what it reports about its size and its origin.

use std::time::Duration;

use detcd_machine::{Change, MetaKey};
use detcd_node::config::Sizes;
use detcd_node::storage::{Error, Identity, Options, STATE_FILE};
use openraft_rt::{AsyncRuntime, Watch, WatchSender};
use sim::SimRuntime;
use sim::disk::{Call, Stall};

use super::lives::{in_time, local, verify, working};
use super::specimen::{FLUSH_INTERVAL, Specimen, bare, is_waiting};
use super::tap::Tap;
use super::transfers::{self, IDENTITY, Storage, Watched};
use crate::dice::Dice;
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::{Checked, write_all};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "commits and sizes",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(in_time(run(lab))),
};

const PENDING_BYTES: usize = 20_000;

async fn run(lab: Lab) -> Checked {
    lab.members.cluster.kill(1);
    triggers(&lab.dice).await?;
    partial_log(&lab.dice).await?;
    backpressure(&lab.dice).await?;
    sizes(&lab.dice).await?;
    origins(&lab.dice).await
}

/// Requires that all entries except the last `missing` ones are durable soon.
async fn expect_missing(it: &Specimen, case: &str, missing: u64) -> Checked {
    wait(100).await;
    let durable = it.storage.durable().map_or(0, |it| it.position.index);
    verify(durable + missing == it.model.index(), || {
        format!("with {case}, {durable} of {} entries are committed", it.model.index())
    })
}

/// The count, the size or the age of the staged changes causes a commit, and nothing else does.
async fn triggers(dice: &Dice) -> Checked {
    let sizes = Sizes { flush_changes: 10, pending_bytes: PENDING_BYTES, ..bare() };
    let mut it = Specimen::new(sizes, dice).await?;
    for _ in 0..2 {
        it.stage_rows(9, 0);
        expect_missing(&it, "few changes", 1).await?;
        it.stage_rows(1, 0);
        expect_missing(&it, "many changes", 0).await?;
        it.stage_rows(1, PENDING_BYTES * 4 / 10);
        expect_missing(&it, "small changes", 1).await?;
        it.stage_rows(1, PENDING_BYTES / 10);
        expect_missing(&it, "large changes", 0).await?;
        it.stage(Vec::new());
        SimRuntime::sleep(FLUSH_INTERVAL * 9 / 10).await;
        it.stage(Vec::new());
        expect_missing(&it, "recent changes", 2).await?;
        SimRuntime::sleep(FLUSH_INTERVAL / 10).await;
        expect_missing(&it, "an old change", 0).await?;
        it.stage_rows(1, 0);
        let waits = is_waiting(local(it.storage.flush())).await;
        verify(!waits, || "a requested commit waits for its time".to_owned())?;
        it.tap.rewind(None);
        it.commit().await?;
        SimRuntime::sleep(2 * FLUSH_INTERVAL).await;
        verify(it.tap.count() == 0, || "an idle database uses the disk".to_owned())?;
    }
    it.storage.stop().await;
    Ok(())
}

/// A commit and a stop take exactly the entries that the log covers.
async fn partial_log(dice: &Dice) -> Checked {
    let mut it = Specimen::new(bare(), dice).await?;
    _ = it.log_durable.send(None);
    for _ in 0..4 {
        it.stage_rows(1, 10);
    }
    let storage = it.storage.clone();
    let mut flush = local(storage.flush());
    for covered in 0..3 {
        _ = it.log_durable.send(Some(covered));
        verify(is_waiting(&mut flush).await, || "a commit ends before its log".to_owned())?;
        expect_missing(&it, "a short log", 4 - covered).await?;
    }
    _ = it.log_durable.send(Some(3));
    storage.stop().await;
    expect_missing(&it.reopen(bare()).await?, "a stop", 1).await
}

/// Every kind of change takes room until its commit has ended.
async fn backpressure(dice: &Dice) -> Checked {
    let mut it = Specimen::new(Sizes { pending_bytes: PENDING_BYTES, ..bare() }, dice).await?;
    let rows = it.commit_rows(1_000, 0).await?;
    let keys = (0..1_000).map(MetaKey::Member);
    let set = Change::SetMeta { key: MetaKey::Member(0), value: vec![0; PENDING_BYTES].into() };
    let cases = [
        ("metadata", vec![vec![set]]),
        ("removed metadata", vec![keys.map(|key| Change::RemoveMeta { key }).collect()]),
        (
            "removed rows",
            vec![rows.into_iter().map(|revision| Change::Remove { revision }).collect()],
        ),
        ("empty entries", vec![Vec::new(); 1_000]),
    ];
    for (case, entries) in cases {
        _ = it.log_durable.send(Some(it.model.index()));
        it.stage_rows(1, PENDING_BYTES * 9 / 10);
        verify(!is_waiting(it.storage.room()).await, || {
            "a queue below its limit is full".to_owned()
        })?;
        _ = it.log_durable.send(Some(it.model.index()));
        it.commit().await?;
        entries.into_iter().for_each(|changes| it.stage(changes));
        verify(is_waiting(it.storage.room()).await, || format!("{case} take no room"))?;
        _ = it.log_durable.send(Some(u64::MAX));
        verify(!is_waiting(it.storage.room()).await, || format!("{case} keep their room"))?;
    }
    let stall = Stall::new(Duration::from_secs(2), STATE_FILE);
    it.tap.disk.set_faults(|faults| faults.sync_stalls = stall);
    it.stage_rows(1, PENDING_BYTES);
    wait(10).await;
    verify(is_waiting(it.storage.room()).await, || "a running commit takes no room".to_owned())?;
    it.storage.stop().await;
    Ok(())
}

/// The used size follows the rows. The total also has the space that a defragmentation would free.
async fn sizes(dice: &Dice) -> Checked {
    const ROW_BYTES: u64 = 10_000;
    const PAGE_BYTES: u64 = 4_096;
    let expect = |it: &Specimen, case: &str, total_rows: u64, used_rows: u64| {
        let fits = |bytes: u64, rows| {
            bytes.is_multiple_of(PAGE_BYTES)
                && (rows * ROW_BYTES..(rows + 1) * ROW_BYTES).contains(&bytes)
        };
        let ((total, used), (file, capped)) = (it.storage.size_like_etcd(), it.storage.size());
        verify(fits(total, total_rows) && fits(used, used_rows) && capped <= file.min(used), || {
            format!("after {case}, {used} of {total} bytes, or {capped} of {file} bytes are in use")
        })
    };
    let mut it = Specimen::new(bare(), dice).await?;
    let rows = it.stage_rows(10, ROW_BYTES as usize);
    expect(&it, "staging", 10, 10)?;
    it.commit().await?;
    expect(&it, "a commit", 10, 10)?;
    it.stage_removals(&rows[1..9]);
    it.commit().await?;
    expect(&it, "a removal", 10, 2)?;
    for value in [ROW_BYTES, ROW_BYTES] {
        let (key, value) = (MetaKey::Member(0), vec![0; value as usize].into());
        it.stage(vec![Change::SetMeta { key, value }]);
        it.commit().await?;
        expect(&it, "new metadata", 11, 3)?;
    }
    it.stage(vec![Change::RemoveMeta { key: MetaKey::Member(0) }]);
    let it = it.reopen(bare()).await?;
    expect(&it, "a restart", 10, 2)?;
    working("a defragmentation", it.storage.defragment().await)?;
    expect(&it, "a defragmentation", 2, 2)?;
    it.check_settled("a defragmentation").await?;
    it.storage.stop().await;
    Ok(())
}

/// A database tells how it came to be, and belongs to one member.
async fn origins(dice: &Dice) -> Checked {
    let mut it = Specimen::new(bare(), dice).await?;
    verify(it.recovered.created && it.recovered.mark.is_none(), || {
        format!("{:?} is new", it.recovered)
    })?;
    it.tap.rewind(None);
    working("a defragmentation", it.storage.defragment().await)?;
    verify(it.tap.made(Call::Create).is_empty(), || "an empty database is copied".to_owned())?;
    let content = it.ahead();
    it.storage.stop().await;
    let refused = transfers::write(&it.tap, &content);
    verify(refused.is_err(), || "a new database overwrites an old one".to_owned())?;

    let (tap, leftover) = (Tap::new(&transfers::spare_disk()), format!("{STATE_FILE}.new-0"));
    let leftovers = [(leftover.clone(), vec![1; 10_000])].into();
    working("writing a file", write_all(&tap, &leftovers))?;
    working("a new database", transfers::write(&tap, &content))?;
    working("writing a file", write_all(&tap, &leftovers))?;
    let built = working("opening", Specimen::open(tap.clone(), bare(), dice).await)?;
    built.storage.stop().await;
    let found = &built.recovered;
    let is_right = !found.created && found.mark == content.applied && found.removed == [leftover];
    verify(is_right && found.received == Some(content.index()), || format!("{found:?} was built"))?;

    let owner = working("identifying", Storage::identify(tap.shared()).await)?;
    verify(owner == IDENTITY, || format!("a database belongs to {owner:?}"))?;
    for other in [Identity { cluster_id: 9, ..owner }, Identity { member_id: 9, ..owner }] {
        let opened =
            Storage::open(tap.shared(), other, Options::default(), Watched::channel(None).1);
        let is_named = match opened.await {
            Err(Error::OtherCluster { expected: 9, found, .. }) => found == owner.cluster_id,
            Err(Error::OtherMember { expected: 9, found, .. }) => found == owner.member_id,
            _ => false,
        };
        verify(is_named, || format!("{other:?} does not learn the owner of a database"))?;
    }
    Ok(())
}
