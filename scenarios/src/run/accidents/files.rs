//! Changes and searches the files of a volume that no member uses.

use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{Revision, Row};
use detcd_node::{storage, wal};
use sim::World;
use sim::disk::SimDisk;

use crate::dice::Dice;
use crate::run::operator::mistakes::{Files, edit_value, files_of, write_all};
use crate::step::VolumeDamage;

const BLOCK_BYTES: usize = 4_096;
/// The choices for the size of the log's end: a part of a small entry, a whole one, or a few.
const LAST_BYTES: [usize; 3] = [24, 80, 200];
/// A changed value consists of this many random bytes. Compression keeps them, so a search of the files finds them.
const VALUE_BYTES: usize = 24;
/// The manual gives these names to the files that a repair has replaced.
pub(super) const DAMAGED: &str = ".damaged-";
const DIVERGED: &str = ".diverged-";

/// The part of a volume that has been damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Database,
    Log,
    /// The newest file of the log, where damage may look like a write that a power loss has interrupted.
    LogEnd,
}

#[derive(Debug)]
pub(super) struct ChangedValue {
    pub(super) revision: i64,
    value: Bytes,
}

pub(super) fn is_set_aside(name: &str) -> bool {
    name.contains(DAMAGED) || name.contains(DIVERGED)
}

pub(super) fn has_log(files: &Files) -> bool {
    files.keys().any(|name| wal::is_segment(name))
}

/// Returns the place of the damage. `None` if there is no suitable file.
pub(super) fn corrupt(
    files: &mut Files,
    damage: VolumeDamage,
    dice: &mut Dice,
) -> Option<(Part, String)> {
    let is_last = !matches!(damage, VolumeDamage::Bit | VolumeDamage::Block);
    let newest = files.keys().rfind(|name| wal::is_segment(name)).cloned();
    let part = |name: &str| match name {
        _ if newest.as_deref() == Some(name) => Some(Part::LogEnd),
        _ if is_last => None,
        _ if wal::is_segment(name) => Some(Part::Log),
        _ => storage::owns(name).then_some(Part::Database),
    };
    let mut targets: Vec<_> = files
        .iter_mut()
        .filter_map(|(name, bytes)| {
            // Zeros at the end of a file are reserved space.
            Some((part(name)?, name, bytes.iter().rposition(|byte| *byte != 0)? + 1, bytes))
        })
        .collect();
    let chosen = dice.index(targets.len());
    let (part, name, used, bytes) = targets.get_mut(chosen)?;
    let range = if is_last { *dice.pick(&LAST_BYTES) } else { *used };
    let mut at = *used - 1 - dice.index(range.min(*used));
    if damage == VolumeDamage::LastCut {
        // Frames begin at even offsets. A cut between two frames would leave no trace, like a rollback.
        at = (1..=at).rfind(|at| at % 2 == 1 && bytes[at - 1] != 0 && bytes[*at] != 0)?;
        bytes.truncate(at);
    } else {
        bytes[at] ^= 1 << dice.below(8);
    }
    if matches!(damage, VolumeDamage::Block | VolumeDamage::LastBlock) {
        let end = (at + 1).next_multiple_of(BLOCK_BYTES).min(bytes.len());
        bytes[at + 1..end].fill_with(|| random_byte(dice));
    }
    Some((*part, format!("{name} at byte {at}")))
}

/// Changes the value of a random row, mostly a recent one. `None` if the files cannot be opened or have no value.
pub(super) async fn change_value(
    world: &World,
    files: &mut Files,
    dice: &mut Dice,
) -> Option<ChangedValue> {
    let disk = SimDisk::new("edited volume", world.streams(), world.trace().clone());
    write_all(&disk.mount(), files);
    let value: Bytes = (0..VALUE_BYTES).map(|_| random_byte(dice)).collect();
    let choose = |rows: &[(Revision, Row)]| {
        let values = rows.iter().rev().filter(|(_, row)| matches!(row, Row::Value(_)));
        let values: Vec<_> = values.take(*dice.pick(&[3, 10, usize::MAX])).collect();
        values.get(dice.index(values.len())).map(|(at, _)| *at)
    };
    let editing = edit_value(Arc::new(disk.mount()), choose, value.clone());
    let edited = send_wrapper::SendWrapper::new(editing).await;
    disk.kill();
    let change = ChangedValue { revision: edited?.main, value };
    assert!(change.is_on(&disk), "a search finds the changed value");
    *files = files_of(&disk);
    Some(change)
}

impl ChangedValue {
    /// Whether the files of the database have the value, perhaps in a row that a compaction has removed.
    pub(super) fn is_on(&self, disk: &SimDisk) -> bool {
        // The first bytes may by chance continue a repetition of the bytes before them.
        let middle = &self.value[4..VALUE_BYTES - 4];
        let database = disk.names().into_iter().filter(|name| storage::owns(name));
        database
            .filter_map(|name| disk.current_bytes(&name))
            .any(|bytes| bytes.windows(middle.len()).any(|window| window == middle))
    }
}

fn random_byte(dice: &mut Dice) -> u8 {
    dice.below(256) as u8
}
