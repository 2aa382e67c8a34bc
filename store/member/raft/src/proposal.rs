//! A replicated command and its result.

use std::fmt;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use detcd_machine::{Command, Compare, Requester, Txn, TxnOp};
use detcd_state::Answer;

use super::codec;

const SHARED_BYTES_MIN: usize = 512 << 10;
/// Begins the protobuf field 2047 of type `fixed64`. `Command` has no such field, so every release skips it.
const TICKET_TAG: &[u8] = &[0xf9, 0x7f];

/// A command and its requester in their encoded form, decoded at most once on each member.
///
/// The log and peers get the bytes unchanged; only applying needs the decoded command. A proposal owns a copy of its
/// bytes: recent proposals are cached, and a slice would keep the whole enclosing message in memory.
#[derive(Clone)]
pub struct Proposal {
    inner: Arc<Inner>,
}

struct Inner {
    bytes: Bytes,
    decoded: OnceLock<(Requester, Command)>,
}

impl Proposal {
    pub fn new(by: &Requester, command: &Command) -> Self {
        Self::owning(codec::encode_command(by, command))
    }

    /// Like [`Self::new`], with a number by which the proposer recognises the entry when it applies it.
    pub fn with_ticket(ticket: u64, by: &Requester, command: &Command) -> Self {
        let command = codec::encode_command(by, command);
        Self::owning([TICKET_TAG, &ticket.to_le_bytes(), &command].concat().into())
    }

    pub(crate) fn ticket(&self) -> Option<u64> {
        self.bytes().strip_prefix(TICKET_TAG)?.first_chunk().copied().map(u64::from_le_bytes)
    }

    /// Copies an encoded command, from the log or from a peer.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        Self::owning(Bytes::copy_from_slice(bytes))
    }

    /// Like [`Self::from_bytes`], but shares a large command, because it takes most of its message.
    pub fn received(bytes: &Bytes) -> Self {
        if bytes.len() < SHARED_BYTES_MIN {
            Self::from_bytes(bytes)
        } else {
            Self::owning(bytes.clone())
        }
    }

    fn owning(bytes: Bytes) -> Self {
        Self { inner: Arc::new(Inner { bytes, decoded: OnceLock::new() }) }
    }

    pub fn bytes(&self) -> &Bytes {
        &self.inner.bytes
    }

    pub fn decoded(&self) -> Result<&(Requester, Command), codec::DecodeError> {
        if let Some(decoded) = self.inner.decoded.get() {
            return Ok(decoded);
        }
        let decoded = codec::decode_command(self.inner.bytes.clone())?;
        Ok(self.inner.decoded.get_or_init(|| decoded))
    }

    /// The size of the encoding, plus the lists of a decoded transaction, which can be many times as large.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self.decoded() {
            Ok((_, Command::Txn(txn))) => self.bytes().len() + list_bytes(txn),
            _ => self.bytes().len(),
        }
    }
}

/// The memory of a transaction's lists. Its keys and values are slices of the encoding.
fn list_bytes(txn: &Txn) -> usize {
    let nested = txn.success.iter().chain(&txn.failure).map(|op| match op {
        TxnOp::Txn(nested) => list_bytes(nested),
        TxnOp::Range(_) | TxnOp::Put(_) | TxnOp::DeleteRange(_) => 0,
    });
    txn.compare.capacity() * size_of::<Compare>()
        + (txn.success.capacity() + txn.failure.capacity()) * size_of::<TxnOp>()
        + nested.sum::<usize>()
}

impl PartialEq for Proposal {
    fn eq(&self, other: &Self) -> bool {
        self.inner.bytes == other.inner.bytes
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({} bytes)", self.inner.bytes.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The result for the proposer after the entry was applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reply {
    pub index: u64,
    /// The command's result; `None` for entries without a command.
    pub answer: Option<Answer>,
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "reply of index {}", self.index)
    }
}

#[cfg(test)]
mod tests {
    use detcd_machine::Put;

    use super::*;

    #[test]
    fn a_decoded_command_shares_the_buffer_of_its_proposal() {
        let put = Put { key: "key".into(), value: "value".into(), ..Put::default() };
        let proposed = Proposal::new(&Requester::Anonymous, &Command::Put(put.clone()));
        let received = Proposal::from_bytes(proposed.bytes());
        for proposal in [proposed, received] {
            let (_, command) = proposal.decoded().expect("an encoded command can be decoded");
            let Command::Put(decoded) = command else { panic!("not a put: {command:?}") };
            assert_eq!(*decoded, put);
            let own = proposal.bytes().as_ptr_range();
            assert!(own.contains(&decoded.key.as_ptr()) && own.contains(&decoded.value.as_ptr()));
        }
    }
}
