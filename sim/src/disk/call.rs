//! The kinds of calls that a program makes to its disk.

use std::fmt;

/// A method of [`detcd_node::runtime::Disk`] or of one of its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Call {
    /// Opens an existing file.
    Open,
    Create,
    /// Renames a file. Faults and counters use the file's old name.
    Rename,
    Remove,
    List,
    /// Makes creations, renames and removals durable.
    SyncDirectory,
    Length,
    Resize,
    Read,
    Write,
    /// Makes written data durable. If this fails, the data never becomes durable unless it is written again.
    Sync,
}

impl Call {
    pub const ALL: [Self; 11] = [
        Self::Open,
        Self::Create,
        Self::Rename,
        Self::Remove,
        Self::List,
        Self::SyncDirectory,
        Self::Length,
        Self::Resize,
        Self::Read,
        Self::Write,
        Self::Sync,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Create => "create",
            Self::Rename => "rename",
            Self::Remove => "remove",
            Self::List => "list",
            Self::SyncDirectory => "sync-directory",
            Self::Length => "length",
            Self::Resize => "resize",
            Self::Read => "read",
            Self::Write => "write",
            Self::Sync => "sync",
        }
    }

    /// Whether the call targets the directory rather than one file.
    pub fn is_about_names(self) -> bool {
        matches!(self, Self::List | Self::SyncDirectory)
    }
}

impl fmt::Display for Call {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}
