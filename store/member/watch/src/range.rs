//! Key ranges of watchers, and how they are decoded from requests.

use bytes::Bytes;

/// The exclusive end of a [`Span`]. In the derived order, `Unbounded` is greater than every other end.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum End {
    Before(Bytes),
    Unbounded,
}

impl End {
    pub(super) fn is_after(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => key < end.as_ref(),
            Self::Unbounded => true,
        }
    }
}

/// A range of keys, never empty.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    pub start: Bytes,
    pub end: End,
}

impl Span {
    /// Whether the key is before the end; the start is ignored.
    pub(super) fn ends_after(&self, key: &[u8]) -> bool {
        self.end.is_after(key)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyRange {
    Key(Bytes),
    Span(Span),
}

impl KeyRange {
    /// Decodes the range of a request; `None` if the range is empty. An empty `key` means `\0`, the smallest key.
    /// An empty `range_end` selects only `key`, and a `range_end` of `\0` selects all keys from `key` on. The keys are
    /// copied, because a watcher outlives its request buffer.
    pub fn from_wire(key: &[u8], range_end: &[u8]) -> Option<Self> {
        let start = Bytes::copy_from_slice(if key.is_empty() { &[0] } else { key });
        match range_end {
            [] => Some(Self::Key(start)),
            [0] => Some(Self::Span(Span { start, end: End::Unbounded })),
            end if start.as_ref() < end => {
                let end = End::Before(Bytes::copy_from_slice(end));
                Some(Self::Span(Span { start, end }))
            }
            _ => None,
        }
    }

    /// The `key` and the `range_end` of a request for this range.
    pub fn to_wire(&self) -> (Bytes, Bytes) {
        match self.clone() {
            Self::Key(key) => (key, Bytes::new()),
            Self::Span(Span { start, end: End::Before(end) }) => (start, end),
            Self::Span(Span { start, end: End::Unbounded }) => (start, Bytes::from_static(&[0])),
        }
    }

    pub(super) fn start(&self) -> &[u8] {
        match self {
            Self::Key(start) | Self::Span(Span { start, .. }) => start,
        }
    }

    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::Key(own) => own.as_ref() == key,
            Self::Span(span) => span.start.as_ref() <= key && span.ends_after(key),
        }
    }
}
