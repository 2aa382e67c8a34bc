//! A check makes all members hash their content at one log entry, and restart their digests there.
//!
//! The hash and the digest together describe the whole state. The digest alone does not: it misses the content with
//! which a member began, and any change behind the member's back.

use crate::command::{Command, MemberAttributes};
use crate::machine::Machine;
use crate::outcome::Change;

/// A check is replicated as the attributes of this member id, so that earlier releases can apply it without knowing it.
/// The name is the check's id. Each member adds its own hash as the client URL.
const HOLDER: u64 = u64::MAX;

/// A summary of the whole state. Members that have applied the same entries must have the same fingerprint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint {
    /// The id of the last check.
    pub check: u64,
    pub value: u64,
}

impl Fingerprint {
    /// Whether two fingerprints for the same entry prove different states.
    #[must_use]
    pub fn contradicts(self, other: Self) -> bool {
        self.check == other.check && self.value != other.value
    }
}

impl Command {
    /// The command for a check with a random `id`.
    #[must_use]
    pub fn check(id: u64) -> Self {
        Self::SetMember(attributes(id, None))
    }

    /// The id of the check, if this command is one.
    #[must_use]
    pub fn as_check(&self) -> Option<u64> {
        match self {
            Self::SetMember(member) if member.id == HOLDER => number(&member.name),
            _ => None,
        }
    }
}

impl Machine {
    /// The id of the last check and this member's hash for it; `None` if either is missing.
    #[must_use]
    pub fn last_check(&self) -> Option<(u64, u64)> {
        let stored = self.members().get(&HOLDER)?;
        Some((number(&stored.name)?, number(stored.client_urls.first()?)?))
    }

    /// Records the hash for the last check, and returns the changes to store. The digest does not change.
    pub fn checked(&mut self, id: u64, hash: u64) -> Vec<Change> {
        self.set_local_attributes(&attributes(id, Some(hash)))
    }
}

fn attributes(id: u64, hash: Option<u64>) -> MemberAttributes {
    let client_urls = hash.iter().map(|hash| format!("{hash:x}")).collect();
    MemberAttributes { id: HOLDER, name: format!("{id:x}"), client_urls }
}

fn number(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Put, Requester, Revision, Row, Rows};

    struct NoRows;

    impl Rows for NoRows {
        fn row(&self, _: Revision) -> Option<Row> {
            None
        }
    }

    #[test]
    fn a_check_restarts_the_digest_and_discards_the_earlier_hash() {
        let (mut one, mut other) = (Machine::new(), Machine::new());
        let put = Command::Put(Put { key: "key".into(), ..Put::default() });
        one.apply(&Requester::Member, &put, &NoRows);
        for (id, hash) in [(7, 70), (7, 71), (8, 80)] {
            for machine in [&mut one, &mut other] {
                machine.apply(&Requester::Member, &Command::check(id), &NoRows);
                assert_eq!(machine.last_check(), None);
            }
            one.checked(id, hash);
            assert_eq!(one.last_check(), Some((id, hash)));
            assert_eq!(one.digest(), other.digest());
        }
    }
}
