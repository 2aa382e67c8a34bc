//! Gives one random cluster in three tiny limits, such as cache and segment sizes. The limits use their own random
//! stream, so the rest of a plan does not depend on them.

use std::time::Duration;

use crate::dice::Dice;
use crate::sizes::Sizes;

pub(super) fn draw(mut dice: Dice) -> Sizes {
    if dice.below(3) > 0 { Sizes::default() } else { sizes(&mut dice) }
}

pub(super) fn sizes(dice: &mut Dice) -> Sizes {
    let mut is_set = || dice.percent(60);
    let (rows, cache, segment, checkpoint) = (is_set(), is_set(), is_set(), is_set());
    Sizes {
        chunk_rows: rows.then(|| *dice.pick(&[1, 2, 7, 40])),
        cache_bytes: cache.then(|| *dice.pick(&[0, 1_000, 20_000])),
        pending_bytes: None,
        segment_bytes: segment.then(|| *dice.pick(&[2 << 10, 8 << 10, 1 << 20])),
        checkpoint_interval: checkpoint.then(|| Duration::from_secs(*dice.pick(&[1, 2, 5]))),
    }
}

/// Draws the number of writes for the check that memory and disk usage do not grow. Most seeds get 0, which skips this
/// slow check.
pub(super) fn overwrites(mut dice: Dice) -> u64 {
    if dice.below(8) == 0 { *dice.pick(&[50, 200, 500]) } else { 0 }
}
