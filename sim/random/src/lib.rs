//! The randomness of a simulated run. Each random decision depends only on the seed and on the event that it decides.
//!
//! A draw is a hash of (seed, stream, key), not the next number of a sequence. The key names the event, such as "third
//! segment of the second connection from n1 to n2". So removing an operation from a run does not change the draws for
//! other events, and a seed often reproduces a failure even after a code change. Shrinking a failed run depends on
//! this.
//!
//! The seed must remain this crate's only source of randomness, or runs would not be reproducible.

pub mod dice;

use std::convert::Infallible;
use std::ops::Range;
use std::time::Duration;

/// A part of the simulation whose draws are independent of those of the other parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stream {
    /// Latencies, losses and all other properties of links.
    Network,
    /// Which sectors survive a power loss, and the duration of I/O.
    Disk,
    Clock,
    /// Random numbers that members request from their runtime.
    Process,
    Workload,
    Fault,
}

/// The root of all randomness of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Streams {
    seed: u64,
}

impl Streams {
    pub fn new(seed: u64) -> Self {
        Self { seed }
    }

    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Makes the random decision about one event. The same key always gives the same result.
    pub fn draw(&self, stream: Stream, key: Key) -> Draw {
        let root = mix(self.seed ^ mix(stream as u64 + 1));
        Draw(mix(root.rotate_left(17) ^ key.0))
    }

    /// Returns a sequential random generator, for code that has no `Key` for each event. Each `name` gives an
    /// independent sequence.
    pub fn source(&self, stream: Stream, name: &str) -> Source {
        let Draw(state) = self.draw(stream, Key::of(name));
        Source { state }
    }
}

/// The hashed name of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Key(u64);

impl Key {
    /// Creates a key from the kind of event. [`Key::number`] and [`Key::text`] add details.
    pub fn of(kind: &str) -> Self {
        Self(GOLDEN).text(kind)
    }

    #[must_use]
    pub fn number(self, value: u64) -> Self {
        Self(mix(self.0.rotate_left(23) ^ mix(value.wrapping_add(GOLDEN))))
    }

    #[must_use]
    pub fn text(self, text: &str) -> Self {
        let mut key = self.number(text.len() as u64);
        for chunk in text.as_bytes().chunks(8) {
            let mut word = [0; 8];
            word[..chunk.len()].copy_from_slice(chunk);
            key = key.number(u64::from_le_bytes(word));
        }
        key
    }
}

/// 64 random bits that decide one event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Draw(u64);

impl Draw {
    pub fn bits(self) -> u64 {
        self.0
    }

    /// A number below `bound`, which must not be zero.
    pub fn below(self, bound: u64) -> u64 {
        assert!(bound > 0, "there is no number below 0");
        let wide = u128::from(self.0) * u128::from(bound);
        u64::try_from(wide >> 64).expect("the product of two u64 has 64 high bits")
    }

    /// True with a probability of `per_million` in a million.
    pub fn chance(self, per_million: u32) -> bool {
        self.below(1_000_000) < u64::from(per_million)
    }

    /// A random duration in the range, or the start of the range if it is empty.
    pub fn duration(self, range: &Range<Duration>) -> Duration {
        let width = range.end.saturating_sub(range.start).as_nanos();
        let width = u64::try_from(width).expect("a range of durations spans less than 584 years");
        if width == 0 { range.start } else { range.start + Duration::from_nanos(self.below(width)) }
    }
}

/// A sequence of draws that implements [`rand`]'s traits.
#[derive(Debug, Clone)]
pub struct Source {
    state: u64,
}

impl Source {
    pub fn draw(&mut self) -> Draw {
        self.state = self.state.wrapping_add(GOLDEN);
        Draw(mix(self.state))
    }
}

impl rand::TryRng for Source {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((self.draw().bits() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.draw().bits())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        fill_bytes(bytes, || self.draw().bits());
        Ok(())
    }
}

/// Fills a buffer with random bytes, which are the same on little-endian and big-endian machines.
pub fn fill_bytes(bytes: &mut [u8], mut next: impl FnMut() -> u64) {
    for chunk in bytes.chunks_mut(8) {
        let word = next().to_le_bytes();
        chunk.copy_from_slice(&word[..chunk.len()]);
    }
}

const GOLDEN: u64 = 0x9E37_79B9_7F4A_7C15;

/// The finaliser of splitmix64: every input bit affects every output bit.
fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_draw_depends_on_seed_stream_and_key_alone() {
        let key = Key::of("segment").text("n1").number(3);
        let draw = Streams::new(7).draw(Stream::Network, key);
        assert_eq!(draw, Streams::new(7).draw(Stream::Network, key));
        assert_ne!(draw, Streams::new(8).draw(Stream::Network, key));
        assert_ne!(draw, Streams::new(7).draw(Stream::Disk, key));
        assert_ne!(draw, Streams::new(7).draw(Stream::Network, key.number(0)));
        assert_ne!(Key::of("ab").text("c"), Key::of("a").text("bc"));
    }

    #[test]
    fn draws_are_spread_evenly() {
        let streams = Streams::new(1);
        let mut buckets = [0u32; 10];
        for n in 0..100_000 {
            let draw = streams.draw(Stream::Fault, Key::of("bucket").number(n));
            buckets[usize::try_from(draw.below(10)).unwrap()] += 1;
        }
        assert!(buckets.iter().all(|count| (9_500..10_500).contains(count)), "{buckets:?}");
        let hits = (0..100_000)
            .filter(|n| streams.draw(Stream::Fault, Key::of("hit").number(*n)).chance(10_000))
            .count();
        assert!((900..1_100).contains(&hits), "{hits}");
    }

    #[test]
    fn an_empty_range_of_durations_gives_its_start() {
        let start = Duration::from_millis(5);
        assert_eq!(Draw(u64::MAX).duration(&(start..start)), start);
        assert!(Draw(u64::MAX).duration(&(start..start * 2)) < start * 2);
    }
}
