//! Tells apart clusters that have the same cluster id.
//!
//! The cluster id follows from the flags, as in etcd. So a cluster that is founded again, restored from a snapshot or
//! forced to continue with one member has the id of its predecessor. Its lineage differs.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use detcd_machine::{Machine, MemberAttributes, MetaKey};

/// The lineage is replicated as the name of this member id, which no member has. Releases that know no lineage apply
/// that command and pass it on in snapshots, so they can stay in the cluster.
const HOLDER: u64 = 0;
/// The first number of a cluster that began without data, or whose beginning is unknown.
const EMPTY_SOURCE: u64 = 0;

/// The history of a cluster as a list of numbers. The first number identifies the data with which the cluster began.
/// The first leader adds a random number, and so does each `--force-new-cluster`.
///
/// The list is empty until the member has applied that leader's entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Lineage(Vec<u64>);

impl Lineage {
    /// The metadata key under which the database stores the lineage.
    pub const KEY: MetaKey = MetaKey::Member(HOLDER);

    /// The lineage of a cluster that begins with existing data and has had no leader yet.
    pub fn from_source(fingerprint: u64) -> Self {
        Self(vec![fingerprint.max(EMPTY_SOURCE + 1)])
    }

    /// Reads the output of `Display`. Other text gives the empty lineage.
    pub fn parse(text: &str) -> Self {
        let numbers = text.split('.').map(|number| u64::from_str_radix(number, 16));
        Self(numbers.collect::<Result<_, _>>().unwrap_or_default())
    }

    /// The lineage that these attributes carry. `None` for the attributes of a real member.
    pub fn from_attributes(attributes: &MemberAttributes) -> Option<Self> {
        (attributes.id == HOLDER).then(|| Self::parse(&attributes.name))
    }

    pub fn to_attributes(&self) -> MemberAttributes {
        MemberAttributes { id: HOLDER, name: self.to_string(), client_urls: Vec::new() }
    }

    pub fn extended(&self, random: u64) -> Self {
        let known = if self.is_empty() { &[EMPTY_SOURCE] } else { self.0.as_slice() };
        Self([known, &[random]].concat())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a leader has added its random number.
    pub fn is_founded(&self) -> bool {
        self.0.len() > 1
    }

    pub fn was_forced(&self) -> bool {
        self.0.len() > 2
    }

    pub fn began_with_data(&self) -> bool {
        self.0.first().is_some_and(|source| *source != EMPTY_SOURCE)
    }

    /// Whether an operator has made this cluster by a restore or a forced recovery, and so has chosen its history.
    pub fn is_deliberate(&self) -> bool {
        self.began_with_data() || self.was_forced()
    }

    /// Whether one lineage continues the other, or both are equal.
    pub fn is_related(&self, other: &Self) -> bool {
        self.0.iter().zip(&other.0).all(|(mine, theirs)| mine == theirs)
    }

    /// Whether this lineage has a forced recovery that the related lineage `other` lacks.
    pub fn was_forced_since(&self, other: &Self) -> bool {
        other.is_founded() && other.0.len() < self.0.len()
    }
}

impl Display for Lineage {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let numbers: Vec<String> = self.0.iter().map(|number| format!("{number:x}")).collect();
        out.write_str(&numbers.join("."))
    }
}

/// The part of the applied state that decides whose messages a member accepts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterHistory {
    pub lineage: Lineage,
    pub removed: BTreeSet<u64>,
}

impl ClusterHistory {
    pub(super) fn of(machine: &Machine) -> Self {
        let lineage = machine.members().get(&HOLDER).and_then(Lineage::from_attributes);
        Self { lineage: lineage.unwrap_or_default(), removed: machine.removed_members().clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separate_foundings_and_restores_are_unrelated() {
        let unknown = Lineage::default();
        let (founded, restored) = (unknown.extended(7), Lineage::from_source(0));
        let forced = founded.extended(8);
        for other in [&unknown, &founded, &forced] {
            assert!(founded.is_related(other) && other.is_related(&founded), "{other}");
        }
        for other in [unknown.extended(9), restored.clone(), restored.extended(7)] {
            assert!(!founded.is_related(&other) && !other.is_related(&founded), "{other}");
        }
        assert!(!forced.is_related(&founded.extended(9)));
        assert!(forced.was_forced_since(&founded) && !founded.was_forced_since(&forced));
        assert!(!restored.extended(7).was_forced_since(&restored));
    }

    #[test]
    fn the_stored_form_is_hexadecimal_numbers_between_dots() {
        let lineage = Lineage::default().extended(255).extended(u64::MAX);
        let attributes = lineage.to_attributes();
        assert_eq!((attributes.id, attributes.name.as_str()), (0, "0.ff.ffffffffffffffff"));
        assert_eq!(Lineage::from_attributes(&attributes), Some(lineage));
        for text in ["", "0.", "0.x", "10000000000000000"] {
            assert!(Lineage::parse(text).is_empty(), "{text}");
        }
    }
}
