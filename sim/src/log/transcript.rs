//! Keeps the lines that the store's code logs during a part of a run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;

use tracing::Event;
use tracing::field::Field;

use crate::memory::uncharged;

/// The fields of a line by their names, without quotes. The text is in the field `message`.
pub type Line = BTreeMap<&'static str, String>;

thread_local! {
    static LINES: RefCell<Option<Vec<Line>>> = const { RefCell::new(None) };
}

/// Collects lines of the daemon's default level until it is dropped. A run has at most one transcript at a time.
#[derive(Debug)]
pub struct Transcript(());

impl Transcript {
    /// The run must [count](super::count_warnings) or print its log.
    #[must_use]
    pub fn begin() -> Self {
        assert!(LINES.replace(Some(Vec::new())).is_none(), "the run has a transcript already");
        Self(())
    }

    /// The lines whose message starts with `text`, oldest first.
    pub fn lines(&self, text: &str) -> Vec<Line> {
        let is_wanted = |line: &&Line| line.get("message").is_some_and(|it| it.starts_with(text));
        LINES.with_borrow(|lines| lines.iter().flatten().filter(is_wanted).cloned().collect())
    }
}

impl Drop for Transcript {
    fn drop(&mut self) {
        LINES.set(None);
    }
}

pub(super) fn record(event: &Event<'_>) {
    LINES.with_borrow_mut(|lines| {
        let Some(lines) = lines else { return };
        uncharged(|| {
            let mut line = Line::new();
            event.record(&mut |field: &Field, value: &dyn Debug| {
                line.insert(field.name(), format!("{value:?}").trim_matches('"').to_owned());
            });
            lines.push(line);
        });
    });
}
