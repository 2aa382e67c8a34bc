//! Compares the revisions that `detcd backup list` offers with those of a round.

use std::ops::RangeInclusive;

use jepsen_like::history::{Event, History, Request};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Coverage {
    pub(crate) stored: Vec<i64>,
    pub(crate) missing: usize,
}

impl Coverage {
    /// `last` is the round's last revision. Fails if a gap begins at a revision that no client tried to compact.
    pub(crate) fn of(
        history: &History,
        last: i64,
        offered: &[RangeInclusive<i64>],
    ) -> Result<Self, String> {
        let (mut first, mut compacted) = (1, 0);
        for event in &history.events {
            match event {
                Event::Began { revision, .. } => first = *revision,
                Event::Invoke { request: Request::Compact(it), .. } => {
                    compacted = it.revision.max(compacted)
                }
                _ => {}
            }
        }
        // The job's first snapshot may come after the first writes.
        let begin = offered.first().map_or(first, |range| first.max(*range.start()));
        let is_stored = |revision: &i64| offered.iter().any(|range| range.contains(revision));
        let (stored, missing): (Vec<_>, Vec<_>) = (begin..=last).partition(is_stored);
        match missing.iter().find(|it| **it > compacted.max(first) && is_stored(&(*it - 1))) {
            Some(gap) => Err(format!("a gap begins at revision {gap}, which nobody has compacted")),
            None => Ok(Self { stored, missing: missing.len() }),
        }
    }
}

pub(super) fn offered(listing: &str) -> Vec<RangeInclusive<i64>> {
    let range = |line: &str| {
        let numbers = line.split_once(": revisions ")?.1.strip_suffix(" can be restored")?;
        let (first, last) = numbers.split_once(" to ")?;
        Some(first.parse().ok()?..=last.parse().ok()?)
    };
    listing.lines().filter_map(range).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_compaction_excuses_a_gap() {
        let offered = offered(
            "a: revisions 1 to 4 can be restored\na: revisions 8 to 9 can be restored\n\
             a: gap: revisions 5 to 7 are not stored",
        );
        let from =
            |revision| Coverage::of(&vec![Event::Began { time: 0, revision }].into(), 9, &offered);
        assert_eq!(from(5), Ok(Coverage { stored: vec![8, 9], missing: 3 }));
        assert!(from(4).unwrap_err().contains("revision 5"));
    }
}
