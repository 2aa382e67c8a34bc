//! A member must not serve a damaged database. It refuses to start with an error that names the file, or it stops.

use detcd_api::etcdserverpb::RangeRequest;
use detcd_machine::{MetaKey, Revision, Row};
use detcd_node::storage::STATE_FILE;
use futures_util::FutureExt;

use super::damaged_files::*;
use super::stalls::SEGMENTS;
use super::tables::Tables;
use super::{Experiment, Lab, compact, defragment, put, settings, wait};
use crate::run::operator::drills::requests::answer;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment =
    Experiment { name: "databases", settings: small_segments, perform: |lab| perform(lab).boxed() };

pub(super) const LAST_COMMIT: Experiment = Experiment {
    name: "last commits",
    settings: small_segments,
    perform: |lab| damage_last_commit(lab).boxed(),
};

pub(super) const COPY: Experiment = Experiment {
    name: "defragmented copies",
    settings: |_| settings(1, |it| (it.sizes.row_cache_bytes, it.sizes.page_cache_bytes) = (0, 0)),
    perform: |lab| damage_copy(lab).boxed(),
};

const FIRST_SCRUB_MILLIS: u64 = 6_000;

type Flaw = (&'static str, fn(&mut Tables));

const FLAWS: &[Flaw] = &[
    ("a row of another revision", |it| it.edit(NEXT_OF_A, |kv| kv.mod_revision += 1)),
    ("a skipped version", |it| it.edit(NEXT_OF_A, |kv| kv.version += 1)),
    ("a changed creation", |it| it.edit(NEXT_OF_A, |kv| kv.create_revision += 1)),
    ("a first version of 0", |it| it.edit(LEASED, |kv| kv.version = 0)),
    ("a huge first version", |it| it.edit(LEASED, |kv| kv.version = i64::MAX)),
    ("a first version that is late", |it| it.edit(LEASED, |kv| kv.create_revision -= 1)),
    ("a rebirth with version 2", |it| it.edit(REBIRTH_OF_B, |kv| kv.version = 2)),
    ("a creation after its row", |it| created_at(it, LEASED + 1)),
    ("a creation in the empty store", |it| created_at(it, 1)),
    ("an empty key", |it| it.edit(LEASED, |kv| kv.key.clear())),
    ("an unknown lease", |it| it.edit(LEASED, |kv| kv.lease += 1)),
    ("a row after the revision", |it| *it.row(LEASED + 1) = tombstone("c")),
    ("a row in the empty store", |it| *it.row(1) = tombstone("z")),
    ("two deletions in a row", |it| *it.row(REBIRTH_OF_B) = tombstone("b")),
    ("a negative sub revision", |it| {
        let mut key = Revision { main: LEASED, sub: 0 }.to_bytes();
        (key[7], key[8]) = (2, 0xff);
        it.history.insert(key, tombstone("z"));
    }),
    ("a row of an unknown kind", |it| it.row(FIRST_OF_B)[0] = 3),
    ("a long row", |it| it.row(FIRST_OF_B).push(0)),
    ("a long tombstone", |it| it.row(TOMBSTONE_OF_B).push(0)),
    ("a short row", |it| _ = it.row(FIRST_OF_B).pop()),
    ("a garbled row", |it| it.garbled = it.history.keys().last().map(|key| key.to_vec())),
    ("garbled metadata", |it| it.garbled = Some(MetaKey::Digest.encode())),
    ("a garbled header", |it| it.garbled = Some(b"mark".to_vec())),
    ("an unknown metadata key", |it| _ = it.meta.insert(vec![99], Vec::new())),
    ("the last revision", |it| set(it, MetaKey::Revision, i64::MAX)),
    ("an empty store before revision 1", |it| {
        it.history.clear();
        [MetaKey::Compacted, MetaKey::CompactionDone].into_iter().for_each(|key| set(it, key, -1));
        set(it, MetaKey::Revision, 0);
    }),
    ("a compaction in the future", |it| set(it, MetaKey::Compacted, LEASED + 1)),
    ("a compaction that overshot", |it| set(it, MetaKey::CompactionDone, OLDEST_OF_A + 1)),
    ("a negative compaction", |it| set(it, MetaKey::CompactionDone, -2)),
    ("a version with three numbers", |it| value(it, MetaKey::ClusterVersion).extend([0; 4])),
    ("a flag of 2", |it| value(it, MetaKey::Auth)[0] = 2),
    ("another cluster's id", |it| header(it, "identity")[0] ^= 1),
    ("another member's id", |it| header(it, "identity")[8] ^= 1),
    ("a short applied index", |it| header(it, "mark").truncate(20)),
    ("no size", |it| _ = it.about.remove("stored")),
];

/// These need the current format. Except for the first one, only the checksum of the whole state reveals them.
const LOSSES: &[Flaw] = &[
    ("a newer format", |it| header(it, "format")[0] = 3),
    ("a lost row", |it| _ = it.history.pop_last()),
    ("a stale value", |it| it.edit(NEXT_OF_A, |kv| kv.value.clear())),
    ("lost metadata", |it| _ = it.meta.remove(&MetaKey::Alarms.encode())),
];

fn created_at(tables: &mut Tables, revision: i64) {
    tables.edit(LEASED, |kv| (kv.version, kv.create_revision) = (2, revision));
}

fn tombstone(key: &'static str) -> Vec<u8> {
    Row::Tombstone { key: key.into() }.encode()
}

fn value(tables: &mut Tables, key: MetaKey) -> &mut Vec<u8> {
    tables.meta.entry(key.encode()).or_default()
}

fn set(tables: &mut Tables, key: MetaKey, number: i64) {
    *value(tables, key) = number.to_le_bytes().into();
}

fn header<'a>(tables: &'a mut Tables, name: &str) -> &'a mut Vec<u8> {
    tables.about.entry(name.to_owned()).or_default()
}

async fn perform(lab: Lab) -> Checked {
    let mut files = lab.prepare_files().await?;
    let summed = tables_of(&files).await?;
    require(summed.about.get("sum") == Some(&summed.sum()), || {
        "the checksum of the whole state differs from that of earlier releases".to_owned()
    })?;
    let plain = summed.clone().without_sum();
    lab.accepts("a copy", &with_tables(&files, &summed)).await?;
    lab.accepts("format 1", &with_tables(&files, &plain)).await?;

    let mut cases = Vec::new();
    let mut add = |case: String, tables: &Tables, change: &dyn Fn(&mut Tables)| {
        let mut tables = tables.clone();
        change(&mut tables);
        cases.push((case, tables));
    };
    FLAWS.iter().for_each(|(case, flaw)| add((*case).to_owned(), &plain, flaw));
    LOSSES.iter().for_each(|(case, flaw)| add((*case).to_owned(), &summed, flaw));
    for (key, value) in &plain.meta {
        let longer = |bytes: &[u8]| [bytes, &[0xff]].concat();
        for (change, new_key, new_value) in [
            ("long", key.clone(), longer(value)),
            ("short", key.clone(), value[..value.len() - 1].to_vec()),
            ("misnamed", longer(key), value.clone()),
        ] {
            add(format!("{change} metadata {:?}", MetaKey::decode(key)), &plain, &|it| {
                it.meta.insert(new_key.clone(), new_value.clone());
            });
        }
    }
    for (case, tables) in cases {
        lab.start_on(1, &with_tables(&files, &tables));
        let error = lab.await_error(1, &case, STATE_FILE).await?;
        let lacks_one = case.starts_with("short") && error.contains("bytes are missing");
        require(!lacks_one || error.contains(" 1 bytes"), || format!("{case} gives {error:?}"))?;
    }
    files.insert(STATE_FILE.to_owned(), Vec::new());
    lab.start_on(1, &files);
    lab.await_refusal(1, "an empty database", STATE_FILE).await
}

/// After a kill, the last commit is damaged. The member must refuse to start or repair it, and not fall back to
/// the commit before.
async fn damage_last_commit(lab: Lab) -> Checked {
    const KEY: &str = "only in the last commit";
    let client = lab.ready().await?;
    for key in ["earlier", KEY] {
        put(&client, key, 0).await?;
        wait(500).await;
    }
    lab.members.cluster.kill(1);
    let files = lab.files(1);
    lab.flip_key(KEY)?;
    lab.members.cluster.restart(1);
    lab.await_refusal(1, "a damaged last block", SEGMENTS).await?;
    let start_with_flip = |place: usize| {
        let mut files = files.clone();
        files.entry(STATE_FILE.to_owned()).or_default()[place] ^= 1;
        lab.start_on(1, &files);
    };
    // The header's fields, its copy of the last record with that copy's length, and the first record.
    for place in [20, 44, 50, 520] {
        start_with_flip(place);
        lab.await_refusal(1, "a damaged last commit", STATE_FILE).await?;
    }
    // The copy repairs the last record, which the next start needs.
    start_with_flip(files[STATE_FILE].len() - 1);
    put(&lab.ready().await?, "later", 0).await?;
    lab.shut_down(1).await?;
    lab.members.cluster.restart(1);
    lab.ready().await?;
    Ok(())
}

impl Lab {
    /// Damages the block that holds `key`.
    fn flip_key(&self, key: &str) -> Checked {
        let found = self.files(1).into_iter().find_map(|(name, bytes)| {
            let place = bytes.windows(key.len()).position(|it| it == key.as_bytes())?;
            name.starts_with(SEGMENTS).then_some((name, 8 * place as u64))
        });
        let disk = self.members.host(1).disk().clone();
        let is_flipped = found.is_some_and(|(name, bit)| disk.flip_bit(&name, bit).is_ok());
        require(is_flipped, || "the database lacks a key after its commit".to_owned())
    }
}

/// A rewritten block differs from its last write. The member must stop when a client or the scrub reads that block.
async fn damage_copy(mut lab: Lab) -> Checked {
    const KEY: &str = "in a changed block";
    let client = lab.ready().await?;
    for key in ["other", KEY, "other"] {
        compact(&client, put(&client, key, 2_500).await?).await?;
    }
    defragment(&client).await?;
    lab.flip_key(KEY)?;
    lab.members.may_stop(1, None);
    if lab.dice.percent(50) {
        let is_served = answer(client.kv().range(RangeRequest::key(KEY))).await.is_ok();
        require(!is_served, || "a member serves a block that it has not written".to_owned())?;
    } else {
        wait(FIRST_SCRUB_MILLIS).await;
    }
    lab.await_exit(1).await
}
