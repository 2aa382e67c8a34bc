//! The header with which a member identifies itself in every call to another member.

use detcd_state::Lineage;
use http::{HeaderName, HeaderValue};
use tonic::metadata::MetadataMap;

pub(crate) const HEADER: &str = "detcd-member";

/// The member at the other end of a call. Earlier releases do not identify themselves.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Caller {
    pub id: Option<u64>,
    /// The member's lineage when the call began.
    pub lineage: Lineage,
}

impl Caller {
    pub fn read(metadata: &MetadataMap) -> Self {
        let text = metadata.get(HEADER).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let (id, lineage) = text.split_once('/').unwrap_or_default();
        Self { id: u64::from_str_radix(id, 16).ok(), lineage: Lineage::parse(lineage) }
    }
}

pub(crate) fn header(id: u64, lineage: &Lineage) -> (HeaderName, HeaderValue) {
    let value = HeaderValue::try_from(format!("{id:x}/{lineage}"));
    (HeaderName::from_static(HEADER), value.expect("the text is printable ASCII"))
}
