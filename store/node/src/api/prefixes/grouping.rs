//! Groups keys by their first path segments.

/// Maps keys to prefixes. The server and `detcdctl top` share it, so that their rows match.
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

    /// The group of `key`. A key with too few or too long segments belongs to a shorter prefix.
    pub fn of<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let rest = key.strip_prefix(self.prefix.as_slice())?;
        // A leading slash ends no segment.
        let count = self.depth + usize::from(rest.starts_with(b"/"));
        let places = self.prefix.len()..key.len().min(Self::PREFIX_BYTES_MAX);
        let slash = places.filter(|at| key[*at] == b'/').take(count).last();
        Some(&key[..slash.map_or(self.prefix.len(), |at| at + 1)])
    }
}
