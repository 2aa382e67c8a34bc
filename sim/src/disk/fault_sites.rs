//! Fault sites: the places where a program calls its disk, by call and kind of file.
//!
//! Fault sites serve the same purpose as FoundationDB's BUGGIFY and etcd's gofail points. Here, every call through the
//! `Disk` trait is a site, so the program needs no instrumentation and no call can be missed.

use std::collections::BTreeMap;
use std::fmt;

use crate::disk::call::Call;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Strike {
    /// The call fails with an I/O error.
    Failure,
    /// The machine loses power during the call.
    PowerLoss,
    NoSpace,
    /// The read hits a bad sector.
    Unreadable,
    /// The write goes to a wrong offset in the file.
    Astray,
    Stall,
}

impl Strike {
    pub const ALL: [Self; 6] = [
        Self::Failure,
        Self::PowerLoss,
        Self::NoSpace,
        Self::Unreadable,
        Self::Astray,
        Self::Stall,
    ];

    /// Whether the fault can happen in this kind of call.
    pub fn applies_to(self, call: Call) -> bool {
        match self {
            Self::Failure | Self::PowerLoss => true,
            Self::NoSpace => matches!(call, Call::Resize | Call::Write),
            Self::Unreadable => call == Call::Read,
            Self::Astray => call == Call::Write,
            Self::Stall => matches!(call, Call::Sync | Call::SyncDirectory),
        }
    }
}

/// Identifies an injected fault by its kind, the disk call that it hit, and the name pattern of the file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Site {
    pub strike: Strike,
    pub call: Call,
    /// The kind of file, as defined by [`files_like`]; empty for calls that concern the directory.
    pub files: String,
}

impl fmt::Display for Site {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { strike, call, files } = self;
        let of = if files.is_empty() { String::new() } else { format!(" of {files}") };
        match strike {
            Strike::Failure => write!(out, "{call}{of} failed"),
            Strike::PowerLoss => write!(out, "power was lost in {call}{of}"),
            Strike::NoSpace => write!(out, "no room for {call}{of}"),
            Strike::Unreadable => write!(out, "{call}{of} met a broken sector"),
            Strike::Astray => write!(out, "{call}{of} landed elsewhere"),
            Strike::Stall => write!(out, "{call}{of} stalled"),
        }
    }
}

/// Returns the name pattern, or kind, of a file: `wal-1-2.log` becomes `wal-*-*.log`. The name is split at `-` and `.`,
/// and each part that begins with a digit becomes `*`.
pub fn files_like(name: &str) -> String {
    let parts = name.split_inclusive(['-', '.']).map(|part| {
        let is_numbered = part.starts_with(|first: char| first.is_ascii_digit());
        match (is_numbered, part.chars().next_back()) {
            (true, Some(end @ ('-' | '.'))) => format!("*{end}"),
            (true, _) => "*".to_owned(),
            (false, _) => part.to_owned(),
        }
    });
    parts.collect()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Kind(usize);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) call: Call,
    pub(super) kind: Kind,
}

/// Counts the calls and the injected faults of one disk.
#[derive(Debug)]
pub(super) struct Sites {
    /// The file name patterns, indexed by `Kind`. The first entry stands for the directory.
    kinds: Vec<String>,
    called: BTreeMap<Place, u64>,
    struck: BTreeMap<(Strike, Place), u64>,
}

impl Default for Sites {
    fn default() -> Self {
        Self { kinds: vec![String::new()], called: BTreeMap::new(), struck: BTreeMap::new() }
    }
}

impl Sites {
    pub(super) fn kind_of(&mut self, name: &str) -> Kind {
        let files = files_like(name);
        let known = self.kinds.iter().position(|kind| *kind == files);
        Kind(known.unwrap_or_else(|| {
            self.kinds.push(files);
            self.kinds.len() - 1
        }))
    }

    /// The file name pattern for `kind`, such as `wal-*-*.log`.
    pub(super) fn files(&self, kind: Kind) -> &str {
        &self.kinds[kind.0]
    }

    pub(super) fn called(&mut self, place: Place) {
        *self.called.entry(place).or_default() += 1;
    }

    pub(super) fn struck(&mut self, strike: Strike, place: Place) {
        *self.struck.entry((strike, place)).or_default() += 1;
    }

    /// Number of calls by kind of call and kind of file.
    pub(super) fn all_called(&self) -> BTreeMap<(Call, String), u64> {
        let named = |(place, times): (&Place, &u64)| {
            ((place.call, self.files(place.kind).to_owned()), *times)
        };
        self.called.iter().map(named).collect()
    }

    /// The number of injected faults for each combination of fault, call and kind of file.
    pub(super) fn all_struck(&self) -> BTreeMap<Site, u64> {
        let named = |((strike, place), times): (&(Strike, Place), &u64)| {
            let files = self.files(place.kind).to_owned();
            (Site { strike: *strike, call: place.call, files }, *times)
        };
        self.struck.iter().map(named).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_file_names_become_wildcards() {
        let kinds =
            ["wal-00a1-0f.log.tmp", "state.redb.new-12", "state.redb", "12", ""].map(files_like);
        assert_eq!(kinds, ["wal-*-*.log.tmp", "state.redb.new-*", "state.redb", "*", ""]);
    }

    #[test]
    fn a_fault_site_is_displayed_as_a_sentence() {
        let site =
            |strike, call, files: &str| Site { strike, call, files: files.to_owned() }.to_string();
        assert_eq!(
            site(Strike::PowerLoss, Call::Rename, "a.tmp"),
            "power was lost in rename of a.tmp"
        );
        assert_eq!(site(Strike::Failure, Call::List, ""), "list failed");
    }
}
