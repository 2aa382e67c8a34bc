//! Formats the changes that `diff` and `import` find.

use std::time::Duration;

use serde_json::Map;
use similar::TextDiff;

use super::{readable, size};
use crate::failure::{Failure, Result};
use crate::key_file::json_field;

const CONTEXT_LINES: usize = 2;
/// The time limit for diffing two values. If it is exceeded, the diff is still correct, but may not be minimal.
const SEARCH_TIME: Duration = Duration::from_secs(1);
/// The exit code for `--exit-code` when there are differences. It is distinct from the exit codes of all errors.
const DIFFERENT: u8 = 10;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Added,
    Changed,
    Deleted,
}

/// Formats changes one by one, and counts them.
#[derive(Debug)]
pub(crate) struct Changes {
    is_json: bool,
    /// The number of changes of each kind, indexed by `Kind as usize`.
    counts: [u64; 3],
}

/// The old and the new value. `None` is a value that does not exist or is not shown.
pub(crate) type Values<'a> = [Option<&'a [u8]>; 2];

impl Changes {
    pub(crate) fn new(is_json: bool) -> Self {
        Self { is_json, counts: [0; 3] }
    }

    pub(crate) fn entry(&mut self, kind: Kind, key: &[u8], values: Values<'_>) -> String {
        self.counts[kind as usize] += 1;
        let (sign, name) = match kind {
            Kind::Added => ('+', "added"),
            Kind::Changed => ('~', "changed"),
            Kind::Deleted => ('-', "deleted"),
        };
        if !self.is_json {
            return format!("{sign} {}\n{}", readable::text(key), comparison(values));
        }
        let fields = [("key", Some(key)), ("old", values[0]), ("new", values[1])];
        let mut object: Map<_, _> =
            fields.into_iter().filter_map(|(name, bytes)| Some(json_field(name, bytes?))).collect();
        object.insert("change".to_owned(), name.into());
        readable::json_line(&object.into())
    }

    /// The last line of the text format.
    pub(crate) fn summary(&self, remark: &str) -> String {
        let [added, changed, deleted] = self.counts;
        match self.is_json {
            true => String::new(),
            false => format!("{added} added, {changed} changed, {deleted} deleted{remark}\n"),
        }
    }

    /// Fails without a message if there was a change.
    pub(crate) fn require_none(&self) -> Result<()> {
        if self.counts == [0; 3] { Ok(()) } else { Err(Failure { text: None, code: DIFFERENT }) }
    }
}

fn comparison(values: Values<'_>) -> String {
    let [Ok(old), Ok(new)] = values.map(|value| value.map(str::from_utf8).transpose()) else {
        let sizes = ['-', '+'].into_iter().zip(values).filter_map(|(sign, value)| {
            Some(format!("    {sign} ({}, not compared as text)\n", size(value?.len() as i64)))
        });
        return sizes.collect();
    };
    // Strip the final newline if all present values end with one. If only one does, the diff shows an empty line.
    let cut = usize::from([old, new].iter().flatten().all(|text| text.ends_with('\n')));
    let [old, new]: [Vec<&str>; 2] = [old, new].map(|text| {
        text.into_iter().flat_map(|text| text[..text.len() - cut].split('\n')).collect()
    });
    let diff = TextDiff::configure().timeout(SEARCH_TIME).diff_slices(&old, &new);
    let hunks = diff.grouped_ops(CONTEXT_LINES).into_iter().map(|ops| {
        let lines = ops.iter().flat_map(|op| diff.iter_changes(op));
        let lines = lines.map(|line| {
            format!("    {} {}\n", line.tag(), readable::text(line.value().as_bytes()))
        });
        lines.collect::<String>()
    });
    hunks.collect::<Vec<_>>().join("    …\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_compared_by_line() {
        let of = |old: &str, new: &str| comparison([Some(old.as_bytes()), Some(new.as_bytes())]);
        assert_eq!(of("a\nb\nc\nd\n", "a\nb\nc\ne\n"), "      b\n      c\n    - d\n    + e\n");
        assert_eq!(of("a", "a\n"), "      a\n    + \"\"\n");
        assert_eq!(of("a", "a "), "    - a\n    + \"a \"\n");
        assert_eq!(comparison([None, Some(b"\xff")]), "    + (1 B, not compared as text)\n");
    }
}
