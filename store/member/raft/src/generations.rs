//! Keeps replaced data directories out of all quorums.
//!
//! A repair commits a new [`Generation`] without the member, before it fills the member's new directory. So every later
//! candidate that can win has this entry, though perhaps only in its log. Each call names the generation that the
//! caller expects, and an older directory refuses the call.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_machine::Command;
use detcd_runtime::Runtime;
use detcd_state::Generation;
use http::{HeaderName, HeaderValue};
use openraft::EntryPayload;
use tonic::metadata::MetadataMap;

use super::Entry;

const HEADER: &str = "detcd-generations";
/// No entry with a generation is longer, so longer entries need no decoding here.
const COMMAND_BYTES_MAX: usize = 64;

/// The generations of both ends of a call, as the caller knows them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallGenerations {
    pub sender: u64,
    pub recipient: u64,
}

impl CallGenerations {
    /// `None` for a caller of an earlier release.
    pub fn read(metadata: &MetadataMap) -> Option<Self> {
        let (sender, recipient) = metadata.get(HEADER)?.to_str().ok()?.split_once('/')?;
        Some(Self { sender: sender.parse().ok()?, recipient: recipient.parse().ok()? })
    }

    pub(super) fn header(self) -> (HeaderName, HeaderValue) {
        let value = HeaderValue::try_from(format!("{}/{}", self.sender, self.recipient));
        (HeaderName::from_static(HEADER), value.expect("the text is printable ASCII"))
    }
}

/// The generations in the log, committed or not, with their indexes. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct LoggedGenerations(Arc<Mutex<Vec<(u64, Generation)>>>);

impl LoggedGenerations {
    fn lock(&self) -> MutexGuard<'_, Vec<(u64, Generation)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn append<R: Runtime>(&self, entry: &Entry<R>) {
        if let EntryPayload::Normal(proposal) = &entry.payload
            && proposal.bytes().len() <= COMMAND_BYTES_MAX
            && let Ok((_, Command::SetMember(attributes))) = proposal.decoded()
            && let Some(generation) = Generation::from_attributes(attributes)
        {
            self.lock().push((entry.log_id.index, generation));
        }
    }

    pub(super) fn retain(&self, is_in_log: impl Fn(u64) -> bool) {
        self.lock().retain(|(index, _)| is_in_log(*index));
    }

    pub(super) fn of(&self, member: u64) -> u64 {
        let logged = self.lock();
        logged.iter().rfind(|(_, it)| it.member == member).map_or(0, |(_, it)| it.number)
    }
}

#[cfg(test)]
mod tests {
    use detcd_machine::Requester;
    use detcd_runtime::tokio::TokioRuntime;
    use detcd_wal::Position;
    use openraft::entry::RaftEntry;

    use super::*;
    use crate::{Proposal, codec};

    #[test]
    fn a_generation_counts_while_its_entry_is_in_the_log() {
        let logged = LoggedGenerations::default();
        for (index, member, number) in [(3, 1, 1), (5, 2, u64::MAX), (7, 1, 2)] {
            let command = Generation { member, number }.to_command();
            let payload = EntryPayload::Normal(Proposal::new(&Requester::Member, &command));
            let id = codec::log_id(Position { term: 1, node: 0, index });
            logged.append::<TokioRuntime>(&Entry::<TokioRuntime>::new(id, payload));
        }
        assert_eq!([1, 2, 3].map(|member| logged.of(member)), [2, u64::MAX, 0]);
        logged.retain(|index| index < 5);
        assert_eq!([1, 2, 3].map(|member| logged.of(member)), [1, 0, 0]);
    }
}
