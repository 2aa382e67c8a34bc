//! Placeholders for revisions and lease ids, encoded as special numbers. They are replaced with real values when a
//! request is sent. So generated requests keep their meaning, whatever revision the server has reached before.

/// Generated programs use only `Current`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Symbol {
    /// The current revision plus an offset.
    Current(i64),
    /// The last compacted revision plus an offset.
    Compacted(i64),
    /// The lease that was granted this many grants ago. 0 means the newest lease.
    Lease(i64),
}

/// The first number that encodes a placeholder. It is far from all literal numbers in generated requests.
const BASE: i64 = 0x5ca1_ab1e_0000_0000;
/// How many numbers are reserved for each kind of placeholder.
const STEP: i64 = 1 << 20;
/// The largest offset in either direction.
const HALF: i64 = STEP / 2;

impl Symbol {
    pub fn number(self) -> i64 {
        let (kind, delta) = match self {
            Self::Current(delta) => (0, delta),
            Self::Compacted(delta) => (1, delta),
            Self::Lease(age) => (2, age),
        };
        assert!(delta.abs() < HALF, "{self:?} is too far away");
        BASE + kind * STEP + HALF + delta
    }

    /// Decodes a placeholder. Returns `None` if `number` is a literal value.
    pub fn of(number: i64) -> Option<Self> {
        let offset = number.checked_sub(BASE).filter(|offset| (0..3 * STEP).contains(offset))?;
        let delta = offset % STEP - HALF;
        Some(match offset / STEP {
            0 => Self::Current(delta),
            1 => Self::Compacted(delta),
            _ => Self::Lease(delta),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_round_trip_and_literals_are_not_placeholders() {
        for symbol in
            [Symbol::Current(0), Symbol::Current(-3), Symbol::Compacted(7), Symbol::Lease(2)]
        {
            assert_eq!(Symbol::of(symbol.number()), Some(symbol));
        }
        for number in [0, -1, 1, i64::MAX, i64::MIN, BASE - 1, BASE + 3 * STEP] {
            assert_eq!(Symbol::of(number), None);
        }
    }
}
