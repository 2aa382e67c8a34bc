//! Members keep data format 1, which earlier releases read, until all members have confirmed format 2.

use detcd_storage::{Format, MANIFEST_MAGIC, STATE_FILE};

use crate::operator::*;

/// A member looks at least this often whether it can raise its format.
const CHECK_MS: u64 = 12_000;

#[test]
fn neither_a_snapshot_nor_a_quorum_raises_the_format_while_a_member_is_down() {
    let config = defaults(3, |it| (it.snapshot_count, it.snapshot_catchup_entries) = (4, 1));
    operate(1, config, async |op| {
        let api = op.ready().await;
        wait(CHECK_MS).await;
        op.kill(2);
        for _ in 0..150 {
            put(&api, "k", 0).await;
            wait(20).await;
        }
        op.kill(3);
        for member in [1, 2] {
            let storage = op.open_database(member).await;
            storage.set_format(Format::Redb).await.unwrap();
            storage.stop().await;
            op.restart(member);
        }
        let is_raised =
            |member| op.disk(member).current_bytes(STATE_FILE).unwrap().starts_with(MANIFEST_MAGIC);
        wait(2 * CHECK_MS).await;
        assert_eq!((op.state(2).snapshots_installed, [1, 2].map(is_raised)), (1, [false; 2]));
        op.restart(3);
        wait(CHECK_MS).await;
        assert_eq!((op.state(2).revision, [1, 2].map(is_raised)), (151, [true; 2]));
    });
}
