//! The checks `always` and `eventually`.

use std::time::Duration;

use reports::Finding;

use super::{Check, Keys};
use crate::Promise;

#[derive(Default)]
pub(super) struct Promises {
    /// Each promise, and whether its `always` condition has held.
    all: Vec<(Promise, bool)>,
    pub(super) broken: Option<Finding>,
}

impl Promises {
    pub(super) fn new(promises: &[Promise]) -> Self {
        let mut new =
            Self { all: promises.iter().map(|it| (it.clone(), false)).collect(), broken: None };
        new.changed(&Keys::default(), Duration::ZERO);
        new
    }

    pub(super) fn concern(&self, key: &[u8]) -> bool {
        self.all
            .iter()
            .any(|(it, _)| matches!(it, Promise::Always(it) if key.starts_with(it.prefix())))
    }

    pub(super) fn changed(&mut self, keys: &Keys, now: Duration) {
        for (promise, has_held) in &mut self.all {
            let Promise::Always(condition) = promise else { continue };
            match condition.check(keys) {
                Ok(()) => *has_held = true,
                Err(state) if *has_held && self.broken.is_none() => {
                    let message = format!(
                        "`{condition}` does not hold at revision {}: {state}",
                        keys.revision
                    );
                    self.broken = Some(Check::Always.finding(now, message));
                }
                Err(_) => {}
            }
        }
    }

    pub(super) fn unmet(&self, keys: &Keys, now: Duration) -> impl Iterator<Item = Finding> {
        self.all.iter().filter(|(_, has_held)| !has_held).filter_map(move |(promise, _)| {
            let (check, condition, verdict) = match promise {
                Promise::Always(it) => (Check::Always, it, "never held"),
                Promise::Eventually(it) => (Check::Eventually, it, "does not hold at the end"),
            };
            let state = condition.check(keys).err()?;
            Some(check.finding(now, format!("`{condition}` {verdict}: {state}")))
        })
    }
}
