//! A range of keys, decoded from etcd's `key` and `range_end`.

use bytes::Bytes;

/// The keys from `start` up to but excluding `end`; `None` means no end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Span {
    start: Bytes,
    end: Option<Bytes>,
}

impl Span {
    /// Decodes etcd's `key` and `range_end`.
    pub(crate) fn new(key: &Bytes, range_end: &Bytes) -> Self {
        let end = match range_end.as_ref() {
            [] => Some(successor(key)),
            [0] => None,
            _ => Some(range_end.clone()),
        };
        Self { start: key.clone(), end }
    }

    pub(crate) fn all() -> Self {
        Self { start: Bytes::new(), end: None }
    }

    /// A copy that does not keep the buffer of a request alive.
    pub(crate) fn detached(&self) -> Self {
        Self {
            start: Bytes::copy_from_slice(&self.start),
            end: self.end().map(Bytes::copy_from_slice),
        }
    }

    pub(crate) fn start(&self) -> &[u8] {
        &self.start
    }

    pub(crate) fn end(&self) -> Option<&[u8]> {
        self.end.as_deref()
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        key >= self.start() && self.end().is_none_or(|end| key < end)
    }

    /// The part of the range after `key`.
    pub(crate) fn after(self, key: &[u8]) -> Self {
        Self { start: successor(key), end: self.end }
    }

    /// The part of the range from `key` on.
    pub(crate) fn from(self, key: &[u8]) -> Self {
        Self { start: Bytes::copy_from_slice(key), end: self.end }
    }

    /// The part of the range before `key`.
    pub(crate) fn before(self, key: &[u8]) -> Self {
        Self { start: self.start, end: Some(Bytes::copy_from_slice(key)) }
    }
}

/// The smallest key greater than `key`.
fn successor(key: &[u8]) -> Bytes {
    let mut next = Vec::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.push(0);
    next.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(key: &'static [u8], range_end: &'static [u8]) -> Span {
        Span::new(&Bytes::from_static(key), &Bytes::from_static(range_end))
    }

    #[test]
    fn narrowed_span_excludes_the_key_it_was_narrowed_at() {
        assert!(!span(b"a", b"z").after(b"k").contains(b"k"));
        assert!(span(b"a", b"z").after(b"k").contains(b"k\0"));
        assert!(!span(b"a", b"z").before(b"k").contains(b"k"));
        assert!(span(b"a", b"z").before(b"k").contains(b"j\xff"));
    }
}
