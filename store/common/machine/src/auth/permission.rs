//! A role's permission on a range of keys.

use bytes::Bytes;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum PermissionKind {
    #[default]
    Read,
    Write,
    ReadWrite,
}

impl PermissionKind {
    pub(super) fn reads(self) -> bool {
        matches!(self, Self::Read | Self::ReadWrite)
    }

    pub(super) fn writes(self) -> bool {
        matches!(self, Self::Write | Self::ReadWrite)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Permission {
    pub kind: PermissionKind,
    pub key: Bytes,
    /// The end of the key range, encoded as in [`Range`](crate::Range): empty means one key, and a single zero byte
    /// means no end.
    pub range_end: Bytes,
}

impl Permission {
    /// Whether the key and the range are both non-empty.
    pub(super) fn is_valid(&self) -> bool {
        let Self { key, range_end, .. } = self;
        !key.is_empty() && (range_end.is_empty() || range_end.as_ref() == [0] || key < range_end)
    }

    /// Returns a deep copy. `clone` would share the request's buffer, and so keep that whole buffer in memory for as
    /// long as the role has the permission.
    pub(super) fn copied(&self) -> Self {
        Self {
            kind: self.kind,
            key: Bytes::copy_from_slice(&self.key),
            range_end: Bytes::copy_from_slice(&self.range_end),
        }
    }

    pub(super) fn is_on(&self, key: &[u8], range_end: &[u8]) -> bool {
        self.key == key && self.range_end == range_end
    }
}
