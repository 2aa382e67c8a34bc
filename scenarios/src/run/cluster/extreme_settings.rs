//! Draws extreme values for the settings that must not change any answer.

use std::time::Duration;

use detcd_node::config::{Config, Sizes};

use crate::dice::Dice;

/// The longest duration that a flag can have.
const LONGEST: Duration = Duration::from_nanos(i64::MAX as u64);
const SHORT: Duration = Duration::from_millis(200);
pub(crate) const CATCH_UP_MAX: u64 = 70;
/// No run reaches these limits, but members count the keys, bytes and requests for them.
const CLIENT_LIMITS: [&str; 4] = [
    "prefix=k keys=1000000",
    "prefix=b bytes=1000000000 rate=1000000",
    "user=user-2 bytes=18446744073709551615 keys=18446744073709551615",
    "user=root rate=18446744073709551615",
];
const HUGE: usize = usize::MAX;

/// Sets about a third of the settings.
struct Tuner<'a>(&'a mut Dice);

impl Tuner<'_> {
    fn set<T: Copy>(&mut self, setting: &mut T, values: &[T]) {
        if self.0.percent(35) {
            *setting = *self.0.pick(values);
        }
    }
}

/// Tiny sizes cost many syncs, so only fast machines get them.
pub(super) fn draw(dice: &mut Dice, config: &mut Config, is_fast: bool) {
    let mut tuner = Tuner(dice);
    tuner.set(&mut config.snapshot_catchup_entries, &[1, CATCH_UP_MAX]);
    tuner.set(&mut config.snapshot_send_rate, &[1 << 20, u64::MAX]);
    tuner.set(&mut config.max_learners, &[HUGE]);
    tuner.set(&mut config.max_concurrent_streams, &[16]);
    tuner.set(&mut config.bootstrap_defrag_threshold_megabytes, &[1, u64::MAX]);
    for switch in [
        &mut config.initial_corrupt_check,
        &mut config.compact_hash_check,
        &mut config.extensive_metrics,
    ] {
        tuner.set(switch, &[true]);
    }
    for duration in [&mut config.warning_apply_duration, &mut config.warning_unary_request_duration]
    {
        tuner.set(duration, &[Duration::ZERO, SHORT, LONGEST]);
    }
    tuner.set(&mut config.lease_checkpoint_interval, &[Duration::from_secs(1), LONGEST]);
    // Under a quota, a limit for keys or bytes also limits the history.
    let is_set = |_: &&str| config.quota_backend_bytes == 0 && tuner.0.percent(50);
    let limits = CLIENT_LIMITS.into_iter().filter(is_set).map(str::parse);
    config.client_limits = limits.collect::<Result<_, _>>().expect("the limits are valid");
    if is_fast {
        tuner.set(&mut config.flush_interval, &[Duration::ZERO, SHORT]);
        tuner.set(&mut config.wal_segment_bytes, &[0, 300, 4 << 10]);
        draw_sizes(&mut tuner, &mut config.sizes);
    }
    tracing::info!(target: "detcd_sim", ?config, "the members get extreme settings");
}

fn draw_sizes(tuner: &mut Tuner<'_>, sizes: &mut Sizes) {
    for count in [&mut sizes.chunk_rows, &mut sizes.flush_changes] {
        tuner.set(count, &[1, 3, HUGE]);
    }
    for count in [&mut sizes.compaction_rows, &mut sizes.txn_attempts] {
        tuner.set(count, &[0, 1, HUGE]);
    }
    for bytes in [
        &mut sizes.chunk_bytes,
        &mut sizes.unsynced_bytes,
        &mut sizes.row_cache_bytes,
        &mut sizes.page_cache_bytes,
        &mut sizes.log_cache_bytes,
        &mut sizes.pending_bytes,
    ] {
        tuner.set(bytes, &[0, 200, 5_000, HUGE]);
    }
    tuner.set(&mut sizes.compaction_pause, &[Duration::ZERO]);
}
