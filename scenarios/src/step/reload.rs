//! Defines the settings that a step can change in a running member.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use crate::script::{AUTO_COMPACTION_MIN, Cursor, Parsed};
use crate::span::Span;

/// `None` keeps a setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reload {
    pub quota: Option<u64>,
    pub auto_compaction: Option<Duration>,
    /// Whether another setting is invalid, so that the member must refuse all of them.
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

/// Each word has a space before it.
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
