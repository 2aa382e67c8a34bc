//! The leader's fingerprint in the reply to a follower's read. The follower serves the read only from an equal state.

use detcd_machine::Fingerprint;
use detcd_runtime::Runtime;
use detcd_state::State;
use tonic::metadata::MetadataMap;

const HEADER: &str = "detcd-fingerprint";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReadProof {
    index: u64,
    fingerprint: Fingerprint,
}

impl ReadProof {
    pub(crate) fn of<R: Runtime>(state: &State<R>, read_index: u64) -> Option<Self> {
        let index = read_index.min(state.applied_index());
        Some(Self { index, fingerprint: state.fingerprint(index)? })
    }

    pub(crate) fn contradicts<R: Runtime>(self, state: &State<R>) -> bool {
        state.fingerprint(self.index).is_some_and(|own| own.contradicts(self.fingerprint))
    }

    pub(crate) fn write(self, metadata: &mut MetadataMap) {
        let Self { index, fingerprint: Fingerprint { check, value } } = self;
        let text = format!("{index:x}/{check:x}/{value:x}");
        metadata.insert(HEADER, text.try_into().expect("the text is printable ASCII"));
    }

    pub(crate) fn read(metadata: &MetadataMap) -> Option<Self> {
        let parts = metadata.get(HEADER)?.to_str().ok()?.split('/');
        let mut numbers = parts.map_while(|part| u64::from_str_radix(part, 16).ok());
        let (index, check, value) = (numbers.next()?, numbers.next()?, numbers.next()?);
        Some(Self { index, fingerprint: Fingerprint { check, value } })
    }
}
