//! The combined permissions of a user: disjoint readable ranges and disjoint writable ranges.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::Permission;
use crate::span::Span;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Permits {
    read: Cover,
    write: Cover,
}

impl Permits {
    pub(super) fn of<'a>(permissions: impl Iterator<Item = &'a Permission>) -> Self {
        let mut permits = Self::default();
        for permission in permissions {
            let span = Span::new(&permission.key, &permission.range_end);
            if permission.kind.reads() {
                permits.read.add(&span);
            }
            if permission.kind.writes() {
                permits.write.add(&span);
            }
        }
        permits
    }

    pub(super) fn read(&self, key: &Bytes, range_end: &Bytes) -> bool {
        self.read.covers(&Span::new(key, range_end))
    }

    pub(super) fn write(&self, key: &Bytes, range_end: &Bytes) -> bool {
        self.write.covers(&Span::new(key, range_end))
    }
}

/// Maps the first key of each range to its exclusive end. `None` means that the range has no end. The ranges never
/// overlap or touch.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Cover {
    ranges: BTreeMap<Bytes, Option<Bytes>>,
}

impl Cover {
    /// Adds a range and merges it with all overlapping or adjacent ranges. After merging, a request that spans several
    /// permissions lies within a single range.
    fn add(&mut self, span: &Span) {
        let mut start = Bytes::copy_from_slice(span.start());
        let mut end = span.end().map(Bytes::copy_from_slice);
        while let Some((first, last)) = self.at_or_before(end.as_deref()) {
            if last.as_ref().is_some_and(|last| *last < start) {
                break;
            }
            self.ranges.remove(&first);
            start = start.min(first);
            end = match (end, last) {
                (Some(end), Some(last)) => Some(end.max(last)),
                _ => None,
            };
        }
        self.ranges.insert(start, end);
    }

    /// The last range that begins at or before `key`. Without a `key`, the last of all ranges.
    fn at_or_before(&self, key: Option<&[u8]>) -> Option<(Bytes, Option<Bytes>)> {
        let to = key.map_or(Bound::Unbounded, Bound::Included);
        let found = self.ranges.range::<[u8], _>((Bound::Unbounded, to)).next_back();
        found.map(|(first, last)| (first.clone(), last.clone()))
    }

    fn covers(&self, span: &Span) -> bool {
        let Some((_, last)) = self.at_or_before(Some(span.start())) else { return false };
        match (last, span.end()) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(last), Some(end)) => span.start() < last.as_ref() && end <= last.as_ref(),
        }
    }
}
