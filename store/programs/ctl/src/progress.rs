//! Shows the progress and the estimated remaining time of a long operation on stderr, if stderr is
//! a terminal.

use std::io::{IsTerminal as _, Write as _, stderr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft_rt::Instant as _;

use crate::duration::Moment;

/// Interval between updates of the progress line.
const PAUSE: Duration = Duration::from_millis(200);
/// The remaining time is shown only after this delay, because earlier estimates are too inaccurate.
const ESTIMATE_AFTER: Duration = Duration::from_secs(1);
const BAR_WIDTH: usize = 20;

static IS_HIDDEN: AtomicBool = AtomicBool::new(false);

/// Turns progress off for this process if `format` is meant for programs. One that runs the tool on a terminal gets
/// stdout and stderr mixed.
pub fn hide_for(format: &str) {
    IS_HIDDEN.store(!matches!(format, "simple" | "table"), Ordering::Relaxed);
}

#[derive(Debug)]
pub(crate) struct Progress {
    what: &'static str,
    begin: Moment,
    shown: Option<Moment>,
    is_visible: bool,
}

impl Progress {
    /// `what` names the operation, such as `saving the snapshot`.
    pub(crate) fn new(what: &'static str) -> Self {
        let is_visible = stderr().is_terminal() && !IS_HIDDEN.load(Ordering::Relaxed);
        Self { what, begin: Moment::now(), shown: None, is_visible }
    }

    /// Redraws the progress line for the fraction `done / total`, at most once per `PAUSE`.
    pub(crate) fn at(&mut self, done: u64, total: u64) {
        if !self.is_visible || self.shown.is_some_and(|shown| shown.elapsed() < PAUSE) {
            return;
        }
        self.shown = Some(Moment::now());
        let line = line(self.what, done, total, self.begin.elapsed());
        // A failure to show the progress must not abort the operation.
        let _ = write!(stderr(), "\r{line}\x1b[K");
    }

    /// Erases the progress line before output to stdout, if stdout is a terminal too. A later update redraws the line.
    pub(crate) fn clear(&self) {
        if self.shown.is_some() && std::io::stdout().is_terminal() {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}

/// Clears the progress line, so that later output starts on an empty line.
impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown.is_some() {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}

fn line(what: &str, done: u64, total: u64, elapsed: Duration) -> String {
    let share = (done as f64 / total.max(1) as f64).min(1.0);
    let bar = "#".repeat((share * BAR_WIDTH as f64) as usize);
    let line = format!("{what}: [{bar:-<BAR_WIDTH$}] {:.0} %", share * 100.0);
    if elapsed < ESTIMATE_AFTER || done == 0 {
        return line;
    }
    let left = elapsed.as_secs_f64() * (1.0 / share - 1.0);
    let (minutes, seconds) = ((left / 60.0) as u64, left as u64 % 60);
    match minutes {
        0 => format!("{line}, {seconds} s left"),
        _ => format!("{line}, {minutes} min {seconds} s left"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remaining_time_is_estimated_from_the_elapsed_time() {
        let at = |done, seconds| line("saving", done, 200, Duration::from_secs(seconds));
        assert_eq!(at(0, 5), "saving: [--------------------] 0 %");
        assert_eq!(at(50, 0), "saving: [#####---------------] 25 %");
        assert_eq!(at(50, 5), "saving: [#####---------------] 25 %, 15 s left");
        assert_eq!(at(20, 10), "saving: [##------------------] 10 %, 1 min 30 s left");
        assert_eq!(at(300, 10), "saving: [####################] 100 %, 0 s left");
    }
}
