//! Groups keys by their first path segments.

/// Maps each key to the prefix under which it is counted. The server and `detcdctl top` both use this type, so that
/// their counts refer to the same prefixes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Grouping {
    /// Keys outside this prefix belong to no group.
    pub prefix: Vec<u8>,
    /// The number of path segments that a group adds to `prefix`.
    pub depth: usize,
}

impl Grouping {
    pub const PREFIX_BYTES_MAX: usize = 1024;
    pub const DEPTH_MAX: usize = 32;

    /// Returns `prefix` plus the next `depth` path segments of `key`, or `None` if `key` lacks the prefix. Includes
    /// fewer segments if the key has fewer, or if the result would exceed `PREFIX_BYTES_MAX`.
    pub fn of<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let rest = key.strip_prefix(self.prefix.as_slice())?;
        // Each segment ends at a slash. A leading slash has no segment before it, so take one more slash in that case.
        let count = self.depth + usize::from(rest.starts_with(b"/"));
        let places = self.prefix.len()..key.len().min(Self::PREFIX_BYTES_MAX);
        let slash = places.filter(|at| key[*at] == b'/').take(count).last();
        Some(&key[..slash.map_or(self.prefix.len(), |at| at + 1)])
    }
}
