//! Measures CPU time more finely than in clock ticks.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::process::cpu_time;

/// User time and system time are each rounded down to a tick of 10 ms.
const ROUNDING_PER_PROCESS: Duration = Duration::from_millis(20);

pub(crate) struct CpuClock {
    coarse: Duration,
    threads: BTreeMap<PathBuf, u64>,
}

impl CpuClock {
    pub(crate) fn read(pids: &[u32]) -> io::Result<Self> {
        let mut threads = BTreeMap::new();
        for pid in pids {
            for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
                let path = thread?.path().join("schedstat");
                // The thread may have ended by now.
                let text = fs::read_to_string(&path).unwrap_or_default();
                let nanos = text.split(' ').next().and_then(|field| field.parse().ok());
                threads.insert(path, nanos.unwrap_or(0));
            }
        }
        Ok(Self { coarse: cpu_time(pids)?, threads })
    }

    /// The scheduler counts nanoseconds, but forgets threads that have ended. The ticks decide if they show such a loss.
    pub(crate) fn elapsed(&self, pids: &[u32]) -> io::Result<Duration> {
        let now = Self::read(pids)?;
        let used = now.threads.iter().map(|(thread, nanos)| {
            nanos.saturating_sub(self.threads.get(thread).copied().unwrap_or(0))
        });
        let fine = Duration::from_nanos(used.sum());
        let coarse = now.coarse.saturating_sub(self.coarse);
        Ok(if coarse > fine + ROUNDING_PER_PROCESS * pids.len() as u32 { coarse } else { fine })
    }
}
