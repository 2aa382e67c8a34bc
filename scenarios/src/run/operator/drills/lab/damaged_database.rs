//! A member must not serve a damaged database. It refuses to start with an error that names the file, or it stops.

use detcd_api::etcdserverpb::RangeRequest;
use detcd_machine::{MetaKey, Revision, Row};
use detcd_node::storage::STATE_FILE;
use futures_util::FutureExt;

use super::damaged_files::*;
use super::tables::Tables;
use super::{Experiment, Lab, defragment, put, settings, wait};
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
    let summed = tables_of(&files)?;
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

/// After a kill, the last commit is damaged. The member must refuse to start, and not fall back to the commit before.
async fn damage_last_commit(lab: Lab) -> Checked {
    const KEY: &str = "only in the last commit";
    let client = lab.ready().await?;
    for key in ["earlier", KEY] {
        put(&client, key, 0).await?;
        wait(500).await;
    }
    lab.members.cluster.kill(1);
    let mut files = lab.files(1);
    let database = files.entry(STATE_FILE.to_owned()).or_default();
    let places = (0..database.len()).filter(|at| database[*at..].starts_with(KEY.as_bytes()));
    let places: Vec<usize> = places.collect();
    require(!places.is_empty(), || "the database lacks a key after its commit".to_owned())?;
    places.into_iter().for_each(|at| database[at] ^= 1);
    lab.start_on(1, &files);
    lab.await_refusal(1, "a damaged last commit", STATE_FILE).await
}

/// A page of a defragmented file differs from its last write, but all its rows are valid, as in an outdated page. The
/// member must stop at the first read of that page.
async fn damage_copy(lab: Lab) -> Checked {
    const KEY: &str = "in a changed page";
    const PAGE_BYTES: usize = 4_096;
    let client = lab.ready().await?;
    for key in ["before", KEY, "after"] {
        put(&client, key, 2_500).await?;
    }
    wait(500).await;
    defragment(&client).await?;
    let disk = lab.members.host(1).disk().clone();
    let file = disk.current_bytes(STATE_FILE).unwrap_or_default();
    for at in (0..file.len()).filter(|at| file[*at..].starts_with(KEY.as_bytes())) {
        let unused = at.next_multiple_of(PAGE_BYTES) - 1;
        disk.flip_bit(STATE_FILE, 8 * unused as u64).expect("the file exists");
    }
    lab.members.may_stop(1, None);
    let is_served = answer(client.kv().range(RangeRequest::key(KEY))).await.is_ok();
    require(!is_served, || "a member serves a page that it has not written".to_owned())?;
    lab.await_exit(1).await
}
