//! Converts key arguments, `--prefix` and `--from-key` to a key range.

/// As `range_end`, this means "no upper bound". As `key`, it is the smallest key.
const OPEN: &[u8] = b"\0";

/// `key` and `range_end` as in the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyRange {
    pub key: Vec<u8>,
    /// The exclusive end of the range; empty for a single key.
    pub end: Vec<u8>,
}

impl KeyRange {
    pub fn one(key: &[u8]) -> Self {
        Self { key: key.into(), end: Vec::new() }
    }

    /// The end is exclusive.
    pub fn between(key: &[u8], end: &[u8]) -> Self {
        Self { key: key.into(), end: end.into() }
    }

    pub fn from_key(key: &[u8]) -> Self {
        Self { key: never_empty(key), end: OPEN.into() }
    }

    /// The empty prefix matches all keys.
    pub fn prefix(prefix: &[u8]) -> Self {
        if prefix.is_empty() {
            return Self::from_key(prefix);
        }
        let mut end: Vec<u8> = prefix.into();
        while end.pop_if(|last| *last == 0xff).is_some() {}
        match end.last_mut() {
            Some(last) => *last += 1,
            None => end = OPEN.into(),
        }
        Self { key: prefix.into(), end }
    }
}

fn never_empty(key: &[u8]) -> Vec<u8> {
    if key.is_empty() { OPEN.into() } else { key.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_ends_at_its_successor() {
        assert_eq!(KeyRange::prefix(b"/aaa").end, b"/aab");
        let all = KeyRange { key: b"\0".into(), end: b"\0".into() };
        assert_eq!(KeyRange::prefix(b""), all);
        assert_eq!(KeyRange::from_key(b""), all);
    }
}
