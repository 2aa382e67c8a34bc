//! The messages between the members during a move.
//!
//! A signal is the deletion of a key that does not exist. It reaches every member's log in the same order, but creates
//! no revision and no event, and leaves nothing to clean up.

use bytes::Bytes;

const PREFIX: &str = "\0detcd-takeover/";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// A random number, by which its sender recognises the present in the log.
    Mark(u64),
    /// The member with this id has a verified and current copy.
    Ready(u64),
    Switch,
}

impl Signal {
    pub(super) fn key(self) -> Bytes {
        Bytes::from(match self {
            Self::Mark(number) => format!("{PREFIX}mark/{number:x}"),
            Self::Ready(member) => format!("{PREFIX}ready/{member:x}"),
            Self::Switch => format!("{PREFIX}switch"),
        })
    }

    pub fn from_key(key: &[u8]) -> Option<Self> {
        let name = str::from_utf8(key.strip_prefix(PREFIX.as_bytes())?).ok()?;
        let number = |text| u64::from_str_radix(text, 16).ok();
        match name.split_once('/') {
            Some(("mark", text)) => number(text).map(Self::Mark),
            Some(("ready", text)) => number(text).map(Self::Ready),
            _ => (name == "switch").then_some(Self::Switch),
        }
    }
}
