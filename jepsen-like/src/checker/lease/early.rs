//! A granted or renewed lease lives at least for the promised time, measured by the fastest clock of the run (etcd's
//! lease API: the TTL is a minimum). The checker measures the TTL from the client's call, because
//! the store cannot have started its timer earlier. A new leader must keep the promises of the former one.

use super::life::Lives;
use super::violation;
use crate::checker::{Options, Violation};
use crate::history::{Micros, Seconds};

const MILLION: u64 = 1_000_000;
/// Tolerance for rounding, because clocks count nanoseconds and histories record microseconds.
pub(super) const ROUNDING: Micros = 1_000;

/// The shortest real time, in microseconds, after which a lease of `ttl` seconds may expire on the
/// fastest clock.
pub(super) fn least(ttl: i64, options: &Options) -> Micros {
    let nominal = u64::try_from(ttl).unwrap_or(0).saturating_mul(MILLION);
    let slowed =
        u128::from(nominal) * u128::from(MILLION) / u128::from(MILLION + options.clocks.fast_ppm);
    Micros::try_from(slowed).unwrap_or(Micros::MAX)
}

pub(super) fn check(lives: &Lives, options: &Options, found: &mut Vec<Violation>) {
    for (id, life) in lives.iter() {
        let Some(end) = life.end.filter(|end| end.expired) else { continue };
        for (promise, ttl) in life.promises().filter(|(promise, _)| promise.call <= end.time) {
            let until = promise.call.saturating_add(least(ttl, options));
            if end.time + ROUNDING >= until {
                continue;
            }
            let text = format!(
                "lease {id} was promised {ttl} s by operation {}, called at {}, and expired at {} \
                 (revision {}), {} too early even for the fastest clock",
                promise.op,
                Seconds(promise.call),
                Seconds(end.time),
                end.revision,
                Seconds(until - end.time)
            );
            found.push(violation("EARLY", text).at(promise.op, end.time));
        }
    }
}
