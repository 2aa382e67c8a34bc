//! Defines the settings that a step can change in a running member.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use scenario_language::Span;

use crate::script::{AUTO_COMPACTION_MIN, Cursor, Parsed};

/// The new settings of a `reload` step. A `None` field leaves that setting unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reload {
    pub quota: Option<u64>,
    pub auto_compaction: Option<Duration>,
    /// Whether to add an invalid setting, so that the member must reject the whole reload.
    pub is_broken: bool,
}

impl Reload {
    pub(crate) fn parse(line: &mut Cursor<'_>) -> Parsed<Self> {
        let quota = line.take("quota").then(|| line.number()).transpose()?;
        let auto_compaction =
            line.take("auto-compaction").then(|| line.span(AUTO_COMPACTION_MIN)).transpose()?;
        Ok(Self { quota, auto_compaction, is_broken: line.take("broken") })
    }
}

/// Prints each option with a leading space, because the text is appended to a step such as `reload all`.
impl Display for Reload {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        if let Some(quota) = self.quota {
            write!(out, " quota {quota}")?;
        }
        if let Some(period) = self.auto_compaction {
            write!(out, " auto-compaction {}", Span(period))?;
        }
        if self.is_broken {
            write!(out, " broken")?;
        }
        Ok(())
    }
}
