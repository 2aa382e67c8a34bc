//! What a data directory stores.

use crate::{ENTRIES_MAX, MEMBERS};

/// The checker copies a state for every step, so no part of it allocates.
pub(crate) type Log = tinyvec::ArrayVec<[Entry; ENTRIES_MAX]>;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Entry {
    pub(crate) term: u8,
    /// The member that appended the entry. It tells apart the entries of two leaders in one term.
    pub(crate) author: usize,
    pub(crate) content: Content,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) enum Content {
    #[default]
    Write,
    /// Raises the generation of a member.
    Generation(usize),
    Voters,
}

impl Entry {
    pub(crate) fn changes_voters(&self) -> bool {
        self.content == Content::Voters
    }
}

/// The term and the length of a log, in the order in which votes compare them.
pub(crate) type End = (u8, usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Directory {
    pub(crate) owner: usize,
    pub(crate) generation: usize,
    /// The member has used its vote in this term.
    pub(crate) term: u8,
    pub(crate) log: Log,
    /// The number of entries that the member knows to be committed. The loss of a log's tail never takes these.
    pub(crate) applied: usize,
    pub(crate) doubt: Doubt,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Doubt {
    None,
    OutOfRaft,
    Floor(End),
}

impl Directory {
    pub(crate) fn new(owner: usize) -> Self {
        Self { owner, generation: 0, term: 1, log: Log::new(), applied: 0, doubt: Doubt::None }
    }

    pub(crate) fn end(&self) -> End {
        (self.log.last().map_or(0, |entry| entry.term), self.log.len())
    }

    /// The generation of `member` according to the first `entries`.
    pub(crate) fn generation_of(&self, member: usize, entries: usize) -> usize {
        self.log[..entries].iter().filter(|it| it.content == Content::Generation(member)).count()
    }

    pub(crate) fn is_voter(&self, member: usize) -> bool {
        member < MEMBERS - 1 || self.log.iter().filter(|it| it.changes_voters()).count() % 2 == 0
    }

    pub(crate) fn raise_floor(&mut self, term: u8, floor: End) {
        self.term = self.term.max(term);
        self.doubt = if self.end() < floor { Doubt::Floor(floor) } else { Doubt::None };
    }
}
