//! Tests that a machine restored from the storage equals the machine before the restart.

use bytes::Bytes;
use detcd_machine::{
    Command, Compact, DeleteRange, Machine, MemberAttributes, Put, Requester, Revision, Row, Rows,
};
use detcd_runtime::tokio::TokioRuntime;
use detcd_storage::{LastApplied, Position, Storage};
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;

use super::world::open;

struct Stored<'a>(&'a Storage<TokioRuntime>);

impl Rows for Stored<'_> {
    fn row(&self, revision: Revision) -> Option<Row> {
        self.0.read(revision).unwrap()
    }
}

fn last_applied(index: u64) -> LastApplied {
    LastApplied { position: Position { term: 1, node: 1, index }, membership: Bytes::new() }
}

fn command(rng: &mut Rng, index: u64, key: Bytes) -> Command {
    match rng.below(12) {
        0..=6 => {
            Command::Put(Put { key, value: vec![7; 2_000].into(), prev_kv: true, ..Put::default() })
        }
        7 | 8 => Command::DeleteRange(DeleteRange { key, prev_kv: true, ..DeleteRange::default() }),
        9 => Command::Compact(Compact { revision: rng.below(index) as i64 }),
        _ => {
            Command::SetMember(MemberAttributes { id: rng.below(3), ..MemberAttributes::default() })
        }
    }
}

/// The properties of a machine that must be equal before and after a restart.
fn portrait(machine: &Machine) -> (i64, i64, u64, usize, usize) {
    let (keys, members) = (machine.key_count(), machine.members().len());
    (machine.revision(), machine.compact_revision(), machine.digest(), keys, members)
}

#[tokio::test]
async fn a_restored_machine_goes_on_as_if_it_had_never_stopped() {
    restart_often(|rng| format!("key-{}", rng.below(9)).into()).await;
}

#[tokio::test]
async fn keys_that_differ_only_in_their_length_or_in_one_byte_are_restored_in_order() {
    restart_often(|rng| {
        let len = 1 + rng.below(24);
        let mut key = vec![0; len as usize];
        key[rng.below(len) as usize] = [0, 0, 1, 255][rng.below(4) as usize];
        key.into()
    })
    .await;
}

async fn restart_often(draw_key: fn(&mut Rng) -> Bytes) {
    let disk = TestDisk::new();
    let mut member = open(&disk).await.unwrap();
    let mut machine = member.storage.restore().await.unwrap();
    assert_eq!(portrait(&machine), portrait(&Machine::new()));
    let (mut rng, mut dice) = (Rng(40), Rng(41));
    let mut restarts = 0;
    for index in 1..=300 {
        let key = draw_key(&mut rng);
        let command = command(&mut rng, index, key);
        let applied = machine.apply(&Requester::Anonymous, &command, &Stored(&member.storage));
        member.storage.stage(last_applied(index), applied.changes);
        while machine.compaction_pending() && dice.below(3) > 0 {
            member.storage.stage(last_applied(index), machine.compact_step(2, None));
        }
        if dice.below(10) == 0 {
            assert_eq!(member.storage.flush().await.unwrap(), last_applied(index));
            let before = portrait(&machine);
            if dice.below(2) == 0 {
                member.storage.stop().await;
            }
            member = open(&disk.lose_power(&mut dice)).await.unwrap();
            assert_eq!(member.recovered.mark, Some(last_applied(index)));
            machine = member.storage.restore().await.unwrap();
            assert_eq!(portrait(&machine), before);
            restarts += 1;
        }
    }
    assert!(restarts > 10, "{restarts}");
}
