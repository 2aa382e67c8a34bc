//! Counts keys by prefix in bounded memory.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use super::Grouping;

const PREFIXES_MAX: usize = 1000;

#[derive(Debug)]
pub(super) struct Tally {
    grouping: Grouping,
    counts: BTreeMap<Vec<u8>, u64>,
    /// The total count of keys whose prefix has no entry, because `counts` already had `PREFIXES_MAX` entries.
    other: u64,
}

impl Tally {
    pub(super) fn new(grouping: Grouping) -> Self {
        Self { grouping, counts: BTreeMap::new(), other: 0 }
    }

    pub(super) fn add(&mut self, key: &[u8]) {
        let Some(prefix) = self.grouping.of(key) else { return };
        if let Some(count) = self.counts.get_mut(prefix) {
            *count += 1;
        } else if self.counts.len() < PREFIXES_MAX {
            self.counts.insert(prefix.to_vec(), 1);
        } else {
            self.other += 1;
        }
    }

    pub(super) fn json(&self) -> Value {
        let counts =
            self.counts.iter().map(|(prefix, count)| (STANDARD.encode(prefix), json!(count)));
        json!({ "prefixes": counts.collect::<Map<_, _>>(), "other": self.other })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_beyond_the_limit_are_summed() {
        let mut tally = Tally::new(Grouping { prefix: Vec::new(), depth: 1 });
        for number in (0..PREFIXES_MAX + 2).chain([0]) {
            tally.add(format!("{number}/k").as_bytes());
        }
        assert_eq!(
            (tally.counts.len(), tally.counts[&b"0/"[..]], tally.other),
            (PREFIXES_MAX, 2, 2)
        );
    }
}
