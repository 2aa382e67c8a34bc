//! A checksum of the whole state. It detects stale and missing values, which the checksums of single values cannot.
//!
//! redb verifies the checksums of its pages only when it opens a file that was not closed properly. If the last write
//! of a page was lost, the page still contains valid values, but from an earlier commit. The sum of the checksums of
//! all values reveals this. Every commit stores the sum. The conversion verifies it.

use bytes::Buf;

/// The sum of the checksums of a set of values. It does not depend on the order of the values.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Checksum(u64);

impl Checksum {
    pub(super) fn of(sealed: &[u8]) -> Self {
        Self(weight(sealed))
    }

    pub(super) fn add(&mut self, other: Self) {
        self.0 = self.0.wrapping_add(other.0);
    }

    pub(super) fn remove(&mut self, other: Self) {
        self.0 = self.0.wrapping_sub(other.0);
    }

    pub(super) fn to_bytes(self) -> [u8; 8] {
        self.0.to_le_bytes()
    }

    pub(super) fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(u64::from_le_bytes(bytes))
    }
}

/// The contribution of one stored value to the sum. `sealed` begins with the value's CRC, which is mixed with
/// splitmix64 so that errors in several values do not cancel out.
fn weight(mut sealed: &[u8]) -> u64 {
    let mut z =
        u64::from(sealed.try_get_u32_le().unwrap_or_default()).wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format1::value_checksum::seal;

    #[test]
    fn the_checksum_depends_on_the_values_but_not_on_their_order() {
        let [a, b, old] = [("a", "1"), ("b", "2"), ("b", "1")]
            .map(|(key, value)| Checksum::of(&seal(key.as_bytes(), value.as_bytes())));
        let mut one = Checksum::default();
        [a, old, b].into_iter().for_each(|value| one.add(value));
        one.remove(old);
        let mut other = Checksum::default();
        [b, a].into_iter().for_each(|value| other.add(value));
        assert_eq!(one, other);
        other.remove(b);
        other.add(old);
        assert_ne!(one, other);
        assert_eq!(Checksum::from_bytes(one.to_bytes()), one);
    }
}
