//! Ranges of keys, and the text for keys in reports.

use std::fmt::{self, Display, Formatter};

use bytes::Bytes;

const SHOWN_BYTES_MAX: usize = 120;

/// A `key` and a `range_end`, as in etcd's requests.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyRange {
    pub(crate) key: Bytes,
    end: Bytes,
}

impl KeyRange {
    /// Copies the keys, because a slice would keep its whole request in memory.
    pub(crate) fn new(key: &[u8], end: &[u8]) -> Self {
        Self { key: Bytes::copy_from_slice(key), end: Bytes::copy_from_slice(end) }
    }

    pub(crate) fn is_single(&self) -> bool {
        self.end.is_empty()
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        match &self.end[..] {
            [] => key == self.key,
            [0] => *key >= *self.key,
            end => *key >= *self.key && key < end,
        }
    }

    /// Sorts after all ranges that can contain `key`.
    pub(crate) fn after(key: &[u8]) -> Self {
        Self::new(&[key, &[0]].concat(), b"")
    }

    pub(crate) fn covers(&self, other: &Self) -> bool {
        let is_open = |range: &Self| *range.end == [0];
        self.contains(&other.key)
            && (other.is_single() || is_open(self) || (!is_open(other) && other.end <= self.end))
    }

    pub(crate) fn touches(&self, prefix: &[u8]) -> bool {
        self.key.starts_with(prefix) || self.contains(prefix)
    }
}

impl Display for KeyRange {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{}{}", shown(&self.key), if self.is_single() { "" } else { "*" })
    }
}

/// The key up to and including its last slash.
pub(crate) fn directory(key: &Bytes) -> Bytes {
    key.slice(..key.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1))
}

/// Shortens a key or value, and escapes the bytes that a terminal would execute.
pub(crate) fn shown(bytes: &[u8]) -> String {
    let (start, rest) = bytes.split_at(bytes.len().min(SHOWN_BYTES_MAX));
    format!("{}{}", start.escape_ascii(), if rest.is_empty() { "" } else { "…" })
}
