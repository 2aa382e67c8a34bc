//! Damages the files of a crash image. Recovery must then fail, or pass the checks of an intact image.
//!
//! Damage in a run disables a member, so it is rare. Damage to an image does not affect the run.

use detcd_node::observer::Observation;
use detcd_node::{storage, wal};
use sim::cluster::Record;
use sim::disk::CrashImage;

use crate::dice::Dice;

const SECTOR_BYTES: usize = 512;
/// Damage lies within this many bytes of a file's end. The newest records are there, and recovery needs them most.
const LAST_BYTES: [usize; 3] = [200, 2_000, usize::MAX];

/// Flips a bit or blanks a sector, and describes the place. `records` are those of the image's member.
pub(super) fn damage<'a>(
    image: &mut CrashImage,
    records: impl DoubleEndedIterator<Item = &'a Record>,
    dice: &mut Dice,
) -> Option<String> {
    let mut ends = records.rev().filter_map(|record| match &record.observation {
        Observation::Durable { reach, .. } if record.time < image.time => Some(reach),
        _ => None,
    });
    // Damage in the sectors of the log's last batch may look like a torn write.
    let last = ends.next()?;
    let proven = ends.find(|end| *end != last)?;
    let length = |name: &str, bytes: &[u8]| match name.cmp(&proven.file) {
        _ if !wal::is_segment(name) && !storage::owns(name) => None,
        order if order.is_lt() || storage::owns(name) => bytes.iter().rposition(|byte| *byte != 0),
        order => order.is_eq().then(|| proven.bytes as usize / SECTOR_BYTES * SECTOR_BYTES),
    };
    let files = image.files.iter_mut().filter_map(|(name, bytes)| {
        Some((name, length(name, bytes).filter(|it| (1..=bytes.len()).contains(it))?, bytes))
    });
    let mut files = Vec::from_iter(files);
    let chosen = dice.index(files.len());
    let (name, length, bytes) = files.get_mut(chosen)?;
    let range = (*length).min(*dice.pick(&LAST_BYTES));
    let at = *length - 1 - dice.index(range);
    if dice.percent(50) {
        bytes[at] ^= 1 << dice.below(8);
        return Some(format!("a flipped bit in byte {at} of {name}"));
    }
    bytes.chunks_mut(SECTOR_BYTES).nth(at / SECTOR_BYTES)?.fill(0);
    Some(format!("a blank sector around byte {at} of {name}"))
}
