//! Tests the log with truncated files, flipped bits, misplaced data, missing files, and files of other members.

use std::collections::BTreeSet;
use std::sync::Arc;

use detcd_runtime::tokio::TokioRuntime;
use detcd_testing::disk::TestDisk;
use detcd_wal::{Damage, Error, Identity, Log, Options, Refusal, TORN_TAIL};

use super::model::Model;
use super::world::{
    CHECKPOINT, HEADER_BYTES, IDENTITY, append, at, disk_of, entry, files, forge, forge_behind,
    frames, open, text,
};

type Files = Vec<(String, Vec<u8>)>;

/// Builds a log of three segments whose last batch has three frames. Returns its files and the expected state after
/// each frame.
async fn sample() -> (Files, Vec<Model>) {
    let disk = TestDisk::new();
    let (log, recovered) = open(&disk).await.unwrap();
    let mut states = vec![Model::of(&log, &recovered).await];
    let mut model = states[0].clone();
    for index in 0..5 {
        log.save_vote(text("who and when")).await.unwrap();
        model.vote = Some(text("who and when"));
        states.push(model.clone());
        append(&log, vec![entry(1, index, 110)]).await.unwrap();
        model.entries.insert(index, entry(1, index, 110));
        states.push(model.clone());
    }
    let batch = vec![entry(2, 5, 5), entry(2, 6, 6), entry(2, 7, 7)];
    append(&log, batch.clone()).await.unwrap();
    for entry in batch {
        model.entries.insert(entry.position.index, entry);
        states.push(model.clone());
    }
    log.stop().await;
    let files = files(&disk);
    assert_eq!(files.len(), 3, "the sample has {} segments", files.len());
    (files, states)
}

/// The number of frames (log records) in the segments before `which`, not counting each segment's first frame, the
/// checkpoint.
fn frames_before(files: &Files, which: usize) -> usize {
    files[..which].iter().map(|(_, bytes)| frames(bytes).len() - 1).sum()
}

async fn recovered(files: &Files) -> Result<Model, Error> {
    let disk = disk_of(files);
    let (log, recovered) = open(&disk).await?;
    let model = Model::of(&log, &recovered).await;
    log.stop().await;
    Ok(model)
}

async fn leaves_doubt(files: &Files) -> bool {
    let disk = disk_of(files);
    open(&disk).await.unwrap().0.stop().await;
    self::files(&disk).iter().any(|(name, bytes)| name == TORN_TAIL && !bytes.is_empty())
}

fn assert_corrupt(outcome: Result<Model, Error>, name: &str, at: usize) {
    match outcome {
        Err(Error::Corrupt { segment, offset, .. }) => {
            assert_eq!((segment.as_str(), offset), (name, at as u64));
        }
        other => panic!("damage in {name} at {at} gave {other:?}"),
    }
}

#[tokio::test]
async fn every_prefix_of_a_log_is_recovered_or_refused() {
    let (files, states) = sample().await;
    for which in 0..files.len() {
        let (name, bytes) = &files[which];
        let all = frames(bytes);
        for length in 0..=bytes.len() {
            let mut cut = files[..=which].to_vec();
            cut[which].1.truncate(length);
            let outcome = recovered(&cut).await;
            if length < HEADER_BYTES {
                assert_corrupt(outcome, name, 0);
            } else if length < all[0].end {
                assert_corrupt(outcome, name, HEADER_BYTES);
            } else {
                let whole = all.iter().filter(|frame| frame.end <= length).count() - 1;
                let expected = &states[frames_before(&files, which) + whole];
                assert_eq!(&outcome.unwrap(), expected, "{name} cut to {length}");
            }
        }
    }
}

#[tokio::test]
async fn a_torn_tail_stays_in_the_log_until_there_is_room_for_its_copy() {
    let (mut torn, _) = sample().await;
    let (name, bytes) = torn.last_mut().unwrap();
    bytes.truncate(frames(bytes).last().unwrap().end - 10);
    let (name, bytes) = (name.clone(), bytes.clone());
    let disk = disk_of(&torn);
    disk.leave_room(Some(0));
    assert!(open(&disk).await.is_err());
    assert_eq!(disk.bytes(&name), bytes);
    disk.leave_room(None);
    open(&disk).await.unwrap().0.stop().await;
    assert!(!disk.bytes(TORN_TAIL).is_empty());
}

#[tokio::test]
async fn every_flipped_bit_is_refused_or_leaves_the_member_in_doubt() {
    let (files, states) = sample().await;
    for which in 0..files.len() {
        let (name, bytes) = &files[which];
        for byte in 0..bytes.len() {
            for bit in 0..8 {
                let mut flipped = files.clone();
                flipped[which].1[byte] ^= 1 << bit;
                let outcome = recovered(&flipped).await;
                if outcome.as_ref().is_ok_and(|it| Some(it) != states.last()) {
                    assert!(leaves_doubt(&flipped).await, "{name} flipped at {byte}");
                }
                judge(outcome, &files, &states, (which, byte));
            }
        }
    }
}

fn judge(outcome: Result<Model, Error>, files: &Files, states: &[Model], at: (usize, usize)) {
    let (which, byte) = at;
    let (name, all) = (&files[which].0, frames(&files[which].1));
    let complete = states.last().unwrap();
    let last_batch = all.last().unwrap().batch;
    if byte < HEADER_BYTES {
        return assert_corrupt(outcome, name, 0);
    }
    let Some(hit) = all.iter().position(|frame| byte < frame.end) else {
        // The flipped bit is in the unused space after the last frame. In the place of a further frame's head, it
        // looks like a damaged frame.
        let end = all.last().unwrap().end;
        if outcome.is_err() && which + 1 == files.len() && byte < end + 20 {
            return assert_corrupt(outcome, name, end);
        }
        return assert_eq!(&outcome.unwrap(), complete, "{name} flipped at {byte}");
    };
    let in_tail = which + 1 == files.len() && all[hit].batch == last_batch && hit > 0;
    // A wrong length of the last frame may reach into blank space, as the length of a torn frame does.
    let is_length = (8..12).contains(&(byte - all[hit].offset));
    if let (true, Ok(recovered)) = (in_tail && is_length && hit + 1 == all.len(), &outcome) {
        let expected = &states[frames_before(files, which) + hit - 1];
        assert_eq!(recovered, expected, "{name} flipped at {byte}");
    } else {
        assert_corrupt(outcome, name, all[hit].offset);
    }
}

#[tokio::test]
async fn a_frame_in_the_place_of_another_is_refused() {
    let (files, _) = sample().await;
    let (name, bytes) = &files[0];
    let all = frames(bytes);
    // Frames 1 and 3 store the same vote and have the same length. Copying one over the other must still be
    // detected.
    let (from, to) = (all[1], all[3]);
    assert_eq!(from.end - from.offset, to.end - to.offset);
    let mut misdirected = files.clone();
    misdirected[0].1[to.offset..to.end].copy_from_slice(&bytes[from.offset..from.end]);
    assert_corrupt(recovered(&misdirected).await, name, to.offset);
}

#[tokio::test]
async fn a_lost_write_before_the_tail_is_reported_as_corruption() {
    let (files, _) = sample().await;
    let (name, bytes) = files.last().unwrap();
    let lost = frames(bytes)[1];
    let mut holed = files.clone();
    holed.last_mut().unwrap().1[lost.offset..lost.end].fill(0);
    assert_corrupt(recovered(&holed).await, name, lost.offset);
}

#[tokio::test]
async fn a_missing_segment_is_named() {
    let (files, _) = sample().await;
    for missing in [1, 2] {
        let mut others = files.clone();
        others.remove(missing as usize - 1);
        let outcome = recovered(&others).await;
        assert!(matches!(outcome, Err(Error::Missing { sequence }) if sequence == missing));
    }
}

#[tokio::test]
async fn a_segment_under_another_name_is_refused() {
    let (mut files, _) = sample().await;
    let name = "wal-0000000000000001-0000000000000001.log".to_owned();
    files[0].0.clone_from(&name);
    assert!(matches!(
        recovered(&files).await,
        Err(Error::Corrupt { segment, damage: Damage::Name, .. }) if segment == name
    ));
}

#[tokio::test]
async fn an_unknown_version_or_frame_kind_is_refused_without_changing_files() {
    let (files, _) = sample().await;
    // A successful open removes temporary files. A failed open must leave them in place.
    let tmp = "wal-0000000000000009-0000000000000009.log.tmp".to_owned();

    let mut newer = files.clone();
    newer[0].1[8] = 2;
    let crc = crc32c::crc32c(&newer[0].1[..HEADER_BYTES - 4]);
    newer[0].1[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&crc.to_le_bytes());
    let mut unknown = files.clone();
    forge(&mut unknown.last_mut().unwrap().1, 99, b"from the future");

    for (mut files, is_newer) in [(newer, true), (unknown, false)] {
        files.push((tmp.clone(), b"half".to_vec()));
        let disk = disk_of(&files);
        match open(&disk).await {
            Err(Error::Version { found: 2, supported: 1, .. }) => assert!(is_newer),
            Err(Error::Kind { kind: 99, .. }) => assert!(!is_newer),
            other => panic!("{other:?}"),
        }
        files.sort();
        assert_eq!(self::files(&disk), files);
    }
}

#[tokio::test]
async fn a_log_of_another_member_is_left_alone() {
    let (files, _) = sample().await;
    for (cluster_id, member_id) in [(0xc2, IDENTITY.member_id), (IDENTITY.cluster_id, 0x12)] {
        let disk = disk_of(&files);
        let other = Identity { cluster_id, member_id };
        let opened =
            Log::<TokioRuntime>::open(Arc::new(disk.clone()), other, Options::default()).await;
        let error = opened.expect_err("another member's log is refused").to_string();
        let name = files[0].0.trim_end_matches(".log");
        assert_eq!(
            error,
            format!(
                "write-ahead log segment {name} belongs to member 11 of cluster c1, \
                 not to member {member_id:x} of cluster {cluster_id:x}"
            )
        );
        assert_eq!(self::files(&disk), files);
    }
}

#[tokio::test]
async fn a_frame_with_the_wrong_previous_checksum_is_refused() {
    let (files, _) = sample().await;
    let (name, bytes) = files.last().unwrap();
    let last = *frames(bytes).last().unwrap();
    let behind = |crc| {
        let mut files = files.clone();
        forge_behind(&mut files.last_mut().unwrap().1, crc, 3, b"another vote");
        files
    };
    assert_eq!(recovered(&behind(last.crc)).await.unwrap().vote, Some(text("another vote")));
    assert_corrupt(recovered(&behind(last.crc ^ 1)).await, name, last.end);
}

#[tokio::test]
async fn only_a_torn_tail_leaves_the_member_in_doubt() {
    let (mut files, _) = sample().await;
    assert!(!leaves_doubt(&files).await);
    let bytes = &mut files.last_mut().unwrap().1;
    bytes.truncate(frames(bytes).last().unwrap().offset + 12);
    assert!(leaves_doubt(&files).await);
}

#[tokio::test]
async fn reading_detects_an_entry_corrupted_after_opening() {
    let (files, _) = sample().await;
    let disk = disk_of(&files);
    let (log, _) = open(&disk).await.unwrap();
    let rotten = frames(&files[0].1)[2];
    let handle = detcd_runtime::Disk::open(&disk, &files[0].0, false).unwrap();
    handle.write_at(rotten.end as u64 - 20, b"rot").unwrap();
    match log.read(0..2, usize::MAX).await {
        Err(Error::Corrupt { segment, offset, damage: Damage::Entry }) => {
            assert_eq!((&segment, offset), (&files[0].0, rotten.offset as u64));
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(log.read(7..8, 0).await.unwrap()[0].position, at(2, 7));
}

#[tokio::test]
async fn a_frame_that_contradicts_the_log_is_refused_without_changing_files() {
    use Refusal::{Absent, Committed, Conflict, Gap, Purged, Term};
    let [entry, commit, truncate, purge, install] = [2, 4, 5, 6, 7];
    let id = |term: u64, index| [term, 3, index].map(u64::to_le_bytes).concat();
    let after = |term, index| [vec![1], id(term, index)].concat();
    let conflict = |index| Damage::Order(Conflict { found: at(2, index), expected: at(3, index) });
    let (mut sample, _) = sample().await;
    forge(&mut sample[2].1, purge, &id(1, 1));
    forge(&mut sample[2].1, commit, &id(2, 6));
    let end = frames(&sample[2].1).last().unwrap().end as u64;
    for (kind, body, expected) in [
        (entry, id(2, 9), Damage::Order(Gap { expected: 8, found: 9 })),
        (entry, id(2, 7), Damage::Order(Gap { expected: 8, found: 7 })),
        (entry, id(1, 8), Damage::Order(Term { index: 8, before: 2, found: 1 })),
        (truncate, after(2, 5), Damage::Order(Committed { index: 6, committed: 6 })),
        (truncate, after(3, 6), conflict(6)),
        (truncate, after(1, 0), Damage::Order(Purged { index: 1, purged: 1 })),
        (purge, id(2, 8), Damage::Order(Absent { index: 8 })),
        (purge, id(3, 5), conflict(5)),
        (install, id(3, 5), Damage::Order(Committed { index: 6, committed: 6 })),
        (CHECKPOINT, vec![0; 4], Damage::Content),
        (commit, vec![0; 23], Damage::Content),
        (commit, vec![0; 25], Damage::Content),
        (truncate, vec![2], Damage::Content),
        (truncate, vec![0; 5], Damage::Content),
    ] {
        let mut forged = sample.clone();
        forge(&mut forged[2].1, kind, &body);
        let disk = disk_of(&forged);
        let Err(Error::Corrupt { segment, offset, damage }) = open(&disk).await else {
            panic!("{expected:?} is not refused");
        };
        assert_eq!((&segment, offset, damage), (&forged[2].0, end, expected));
        assert_eq!(files(&disk), forged);
    }
}

/// Otherwise a client could store a value that passes for a frame.
#[tokio::test]
async fn equal_logs_have_different_salts() {
    let segments = [sample().await.0, sample().await.0].concat();
    let salts: BTreeSet<_> = segments.iter().map(|(_, bytes)| &bytes[48..52]).collect();
    assert_eq!(salts.len(), segments.len());
}
