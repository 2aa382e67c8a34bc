//! Describes a durable state: the member that owns it, and the last log entry that it contains.

use bytes::{Buf, BufMut, Bytes};

pub use detcd_wal::Position;

/// The last applied entry and the membership at that time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LastApplied {
    pub position: Position,
    /// The last applied membership with its log id, encoded by the caller.
    pub membership: Bytes,
}

impl LastApplied {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(24 + self.membership.len());
        out.put_u64_le(self.position.term);
        out.put_u64_le(self.position.node);
        out.put_u64_le(self.position.index);
        out.put_slice(&self.membership);
        out
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let term = bytes.try_get_u64_le().ok()?;
        let node = bytes.try_get_u64_le().ok()?;
        let index = bytes.try_get_u64_le().ok()?;
        let membership = Bytes::copy_from_slice(bytes);
        Some(Self { position: Position { term, node, index }, membership })
    }
}

/// The member that owns a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    pub cluster_id: u64,
    pub member_id: u64,
}

impl Identity {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(16);
        out.put_u64_le(self.cluster_id);
        out.put_u64_le(self.member_id);
        out
    }

    pub(super) fn decode(bytes: &[u8; 16]) -> Self {
        let mut bytes = &bytes[..];
        Self { cluster_id: bytes.get_u64_le(), member_id: bytes.get_u64_le() }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn mark_survives_encoding(term: u64, node: u64, index: u64, membership: Vec<u8>) {
            let position = Position { term, node, index };
            let last_applied = LastApplied { position, membership: membership.into() };
            prop_assert_eq!(LastApplied::decode(&last_applied.encode()), Some(last_applied));
        }
    }

    #[test]
    fn short_mark_is_refused() {
        let bytes = LastApplied::default().encode();
        for len in 0..bytes.len() {
            assert_eq!(LastApplied::decode(&bytes[..len]), None);
        }
    }
}
