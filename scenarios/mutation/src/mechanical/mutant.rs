//! One mechanical change of the source.

use std::ops::Range;

use crate::build::Edit;

/// Stands for the mutant's id in [`Mutant::replacement`].
pub(crate) const ID: &str = "$id";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Mutant {
    /// Depends on the file, the function and the change, so it survives edits elsewhere.
    pub(crate) id: u32,
    pub(crate) file: String,
    pub(crate) line: usize,
    /// The bytes that `replacement` replaces.
    pub(crate) bytes: Range<usize>,
    /// Code that behaves like the original unless the mutant is switched on.
    pub(crate) replacement: String,
    /// The change in words, as Markdown.
    pub(crate) change: String,
}

/// The swarm is improved with the survivors of one half, and judged by the other half.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Half {
    Tuning,
    HeldOut,
}

impl Mutant {
    pub(crate) fn name(&self) -> String {
        format!("{:08x}", self.id)
    }

    pub(crate) fn place(&self) -> String {
        format!("{}:{}", self.file, self.line)
    }

    pub(crate) fn half(&self) -> Half {
        if self.id.is_multiple_of(2) { Half::Tuning } else { Half::HeldOut }
    }

    pub(crate) fn edit(&self) -> Edit {
        let text = self.replacement.replace(ID, &format!("0x{}", self.name()));
        Edit { id: self.id, file: self.file.clone(), bytes: self.bytes.clone(), text }
    }

    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        self.file == other.file
            && self.bytes.start < other.bytes.end
            && other.bytes.start < self.bytes.end
    }
}
