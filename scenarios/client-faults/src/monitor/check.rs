//! The names of the checks, their rules, and the advice in their findings.

use std::time::Duration;

use reports::{Finding, When, micros};
use scenario_language::named;

named! {
    pub enum Check {
        LostKey = "lost-key",
        LostWatch = "lost-watch",
        WatchGap = "watch-gap",
        UnfencedWrite = "unfenced-write",
        RepeatedWrite = "repeated-write",
        NoBackoff = "no-backoff",
        LeaseLeak = "lease-leak",
        WatchLeak = "watch-leak",
        Always = "always",
        Eventually = "eventually",
        ExitStatus = "exit-status",
    }
}

impl Check {
    pub fn finding(self, at: Duration, message: String) -> Finding {
        finding(self.name(), self.rule(), self.advice(), at, message)
    }

    fn rule(self) -> &'static str {
        match self {
            Self::LostKey => "A key that was kept alive with a lease returns after the faults.",
            Self::LostWatch => "A watch resumes after the faults.",
            Self::WatchGap => {
                "A resumed watch skips no change, unless the program reads the keys again."
            }
            Self::UnfencedWrite => "A write under a lock verifies that the lock is still held.",
            Self::RepeatedWrite => "A write with an unknown outcome takes effect at most once.",
            Self::NoBackoff => "A program pauses between retries.",
            Self::LeaseLeak => "A program renews only the leases that it uses.",
            Self::WatchLeak => "A program cancels a watch when it replaces that watch.",
            Self::Always => "The condition holds at every revision, once it has become true.",
            Self::Eventually => "The condition holds after the faults.",
            Self::ExitStatus => "The command succeeds.",
        }
    }

    fn advice(self) -> Option<&'static str> {
        Some(match self {
            Self::LostKey => {
                "When keep-alives end, grant a new lease and put the key again. Retry until both succeed."
            }
            Self::LostWatch => {
                "When a watch ends, read the keys again, and watch from the revision after that read."
            }
            Self::WatchGap => {
                "Resume at the revision after the last event. After a compaction, read the keys again."
            }
            Self::UnfencedWrite => {
                "Write in a transaction that compares the create revision of the lock's key."
            }
            Self::RepeatedWrite => {
                "Choose an id before the first attempt, and write only if a key with that id is missing."
            }
            Self::NoBackoff => "Wait after each failure, and double the wait up to a limit.",
            Self::LeaseLeak => "Stop the keep-alives of a lease before you grant its replacement.",
            Self::WatchLeak => "Cancel the old watch before you create a new one.",
            Self::Always | Self::Eventually | Self::ExitStatus => return None,
        })
    }
}

pub(super) fn finding(
    name: &str,
    rule: &str,
    advice: Option<&str>,
    at: Duration,
    message: String,
) -> Finding {
    let mut details = Vec::new();
    if let Some(advice) = advice {
        details.push(advice.to_owned());
        details.push(format!("Recipe in detcd's manual: docs/test/client-checks.md#{name}"));
    }
    let (rule, when) = (rule.to_owned(), Some(When::at(micros(at))));
    Finding { checker: name.to_owned(), rule, message, details, when }
}
