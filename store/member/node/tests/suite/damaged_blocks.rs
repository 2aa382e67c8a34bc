//! Running members repair damaged blocks of their databases.

use detcd_api::etcdserverpb::{DefragmentRequest, SnapshotRequest};
use detcd_node::storage::Format;
use futures_util::TryStreamExt;

use crate::files::repairing;
use crate::operator::*;

/// The first scrub begins after 60 flush intervals.
const SCRUB_MS: u64 = 8_000;
const VALUE_BYTES: usize = 200;

/// The file and the bit that lie in the oldest stored value of `key`.
fn locate(op: &Operator, member: usize, key: &str) -> (String, u64) {
    let (disk, part) = (op.disk(member), &value_of(key, VALUE_BYTES)[100..116]);
    let mut segments = disk.names().into_iter().filter(|name| name.ends_with(".seg"));
    let found = segments.find_map(|name| {
        let at = disk.current_bytes(&name)?.windows(part.len()).position(|it| it == part)?;
        Some((name, 8 * at as u64))
    });
    found.unwrap()
}

fn damage(op: &Operator, member: usize, key: &str) {
    let (name, bit) = locate(op, member, key);
    op.disk(member).flip_bit(&name, bit).unwrap();
}

/// Only a member whose repairs have reached its disk serves after this restart.
fn restart_without_repairs(op: &Operator) {
    for member in op.members() {
        assert!(!op.has_set_aside(member), "member {member} has copied the whole state");
        op.power_loss(member);
        op.restart_founder_with(member, |it| it.self_repair = false);
    }
}

#[test]
fn members_repair_each_other_whichever_read_finds_the_damage() {
    for seed in 0..7 {
        operate(seed, repairing(seed, 3, |_| {}), async move |op| {
            let (api, mut revision) = (op.ready().await, 0);
            for member in 1..=3 {
                put(&api, &format!("lost by {member}"), VALUE_BYTES).await;
                revision = op.write_history(seed % 3 > 0).await;
                // This value ends the block, so that no rewrite puts two of the lost rows into one block.
                put(&api, &format!("after {member}"), 5_000).await;
            }
            wait(COMMIT_MS).await;
            let expected = op.keys(1).await;
            (1..=3).for_each(|member| damage(op, member, &format!("lost by {member}")));
            for member in 1..=3 {
                let api = op.api(member).await;
                match seed {
                    0 => assert!(op.keys(member).await == expected),
                    1 if member == 1 => compact(&api, revision).await,
                    2 => _ = api.maintenance().defragment(DefragmentRequest {}).await.unwrap(),
                    3 => {
                        let parts = api.maintenance().snapshot(SnapshotRequest {}).await;
                        parts.unwrap().into_inner().try_collect::<Vec<_>>().await.unwrap();
                    }
                    4 => op.power_loss(member),
                    // The hashes find the damage.
                    _ => {}
                }
            }
            op.restart_all();
            op.assert_keys(&expected).await;
            wait(2 * COMMIT_MS).await;
            restart_without_repairs(op);
            op.assert_keys(&expected).await;
        });
    }
}

#[test]
fn the_scrub_repairs_damage_anywhere_even_below_the_page_cache() {
    for seed in 0..4 {
        operate(seed, repairing(seed, 3, |_| {}), async move |op| {
            put(&op.ready().await, "lost", VALUE_BYTES).await;
            op.write_history(true).await;
            let (expected, member) = (op.keys(1).await, 1 + below(3));
            let (disk, (name, bit)) = (op.disk(member), locate(op, member, "lost"));
            disk.flip_bit_under_cache(&name, bit).unwrap();
            let names =
                Vec::from_iter(disk.names().into_iter().filter(|it| it.starts_with("state")));
            for name in (0..seed).map(|_| pick(&names)) {
                // The sorted keys are a small part at the end of a segment.
                let length = disk.current_bytes(&name).unwrap().len();
                let at = (length - 1 - below(length.min(pick(&[100, length])))) as u64;
                match pick(&[false, true]) {
                    false => disk.flip_bit_under_cache(&name, 8 * at).unwrap(),
                    true => disk.break_sector(&name, at / 512).unwrap(),
                }
            }
            wait(SCRUB_MS).await;
            restart_without_repairs(op);
            op.assert_keys(&expected).await;
        });
    }
}

#[test]
fn during_an_upgrade_a_member_rebuilds_a_block_from_format_1_and_asks_no_peer() {
    operate(1, repairing(1, 3, |_| {}), async |op| {
        put(&op.ready().await, "lost", VALUE_BYTES).await;
        op.write_history(true).await;
        let expected = op.keys(1).await;
        // The format rises only when all members answer.
        op.kill(3);
        let database = op.open_database(2).await;
        database.set_format(Format::Redb).await.unwrap();
        database.stop().await;
        op.disk(2).kill();
        op.restart(2);
        op.await_service(2).await;
        damage(op, 2, "lost");
        op.await_failure(2, "damaged").await;
        op.restart(2);
        op.await_service(2).await;
        assert!(!op.has_set_aside(2));
        op.restart_all();
        op.assert_keys(&expected).await;
    });
}
