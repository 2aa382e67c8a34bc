//! Measures the time, CPU time, memory and writes that a workload costs the servers.

use std::time::{Duration, Instant};

use crate::cpu_clock::CpuClock;
use crate::failure::Result;
use crate::flags::CompareFlags;
use crate::metric::{Metric, Sample};
use crate::process::{bytes_written, cpu_time, peak_memory, reaped_cpu_time, reset_peak_memory};

/// `/proc` counts CPU time in steps of 10 ms, so a CPU time below this limit is too coarse to report.
const CPU_MIN: Duration = Duration::from_millis(50);
/// Both servers acknowledge a write before they commit it to the database. detcd starts the commit within a second.
const COMMIT_DELAY: Duration = Duration::from_secs(1);
const IDLE_INTERVAL: Duration = Duration::from_millis(100);
const IDLE_CHECKS_MAX: usize = 3_000;

pub(crate) struct Meter {
    pids: Vec<u32>,
    start: Instant,
    cpu: CpuClock,
    generator_cpu: Duration,
    written: [u64; 2],
}

impl Meter {
    pub(crate) fn start(pids: Vec<u32>) -> Result<Self> {
        pids.iter().try_for_each(|pid| reset_peak_memory(*pid))?;
        Ok(Self {
            cpu: CpuClock::read(&pids)?,
            generator_cpu: cpu_time(&[std::process::id()])?,
            written: bytes_written(&pids)?,
            start: Instant::now(),
            pids,
        })
    }

    /// Ends the measurement of a workload that only reads.
    pub(crate) fn finish(self, operations: u64) -> Result<Sample> {
        let mut sample = self.speed(operations)?;
        sample.extend(self.cost(operations)?);
        Ok(sample)
    }

    /// Ends the measurement of a workload that writes. The duration ends now, but CPU time, memory and bytes written
    /// include the database commit that follows the last write.
    pub(crate) async fn finish_after_commit(self, operations: u64) -> Result<Sample> {
        self.finish_after(operations, wait_for_commit).await
    }

    /// Stops the clock now, but counts the costs until `background` ends. `background` gets the process ids.
    pub(crate) async fn finish_after(
        self,
        operations: u64,
        background: impl AsyncFnOnce(&[u32]) -> Result<()>,
    ) -> Result<Sample> {
        let mut sample = self.speed(operations)?;
        background(&self.pids).await?;
        sample.extend(self.cost(operations)?);
        Ok(sample)
    }

    /// Like `finish_after_commit`, but waits with [`settle`].
    pub(crate) async fn finish_settled(
        self,
        operations: u64,
        flags: &CompareFlags,
    ) -> Result<Sample> {
        self.finish_after(operations, async |pids| settle(pids, flags).await).await
    }

    /// Adds a process that has started during the measurement.
    pub(crate) fn include_new(&mut self, pid: u32) {
        self.pids.push(pid);
    }

    fn speed(&self, operations: u64) -> Result<Sample> {
        let seconds = self.start.elapsed().as_secs_f64();
        let mut sample = Sample::from([
            (Metric::Seconds, seconds),
            (Metric::Throughput, operations as f64 / seconds),
        ]);
        let generator_cpu = cpu_time(&[std::process::id()])?.saturating_sub(self.generator_cpu);
        if generator_cpu >= CPU_MIN {
            sample.insert(Metric::GeneratorCores, generator_cpu.as_secs_f64() / seconds);
        }
        Ok(sample)
    }

    fn cost(&self, operations: u64) -> Result<Sample> {
        let cpu = Some(self.cpu.elapsed(&self.pids)?).filter(|cpu| !cpu.is_zero());
        let mut sample = usage(cpu, self.written, bytes_written(&self.pids)?, operations);
        sample.insert(Metric::PeakMb, peak_mb(&self.pids)?);
        Ok(sample)
    }
}

/// Measures a child that exits. Linux adds a reaped child's CPU time and writes to the counters of its parent, so this
/// process must not write or reap another child during the measurement.
pub(crate) struct ChildMeter {
    start: Instant,
    cpu: Duration,
    written: [u64; 2],
}

impl ChildMeter {
    pub(crate) fn start() -> Result<Self> {
        Ok(Self {
            cpu: reaped_cpu_time()?,
            written: bytes_written(&[std::process::id()])?,
            start: Instant::now(),
        })
    }

    pub(crate) fn finish(self, operations: u64) -> Result<Sample> {
        let seconds = self.start.elapsed().as_secs_f64();
        let cpu = Some(reaped_cpu_time()?.saturating_sub(self.cpu)).filter(|cpu| *cpu >= CPU_MIN);
        let written = bytes_written(&[std::process::id()])?;
        let mut sample = usage(cpu, self.written, written, operations);
        sample.insert(Metric::Seconds, seconds);
        Ok(sample)
    }
}

fn usage(
    cpu: Option<Duration>,
    written_before: [u64; 2],
    written: [u64; 2],
    operations: u64,
) -> Sample {
    let [disk, calls] =
        [0, 1].map(|at: usize| written[at].saturating_sub(written_before[at]) as f64 / 1e6);
    let mut sample = Sample::from([(Metric::DiskMb, disk), (Metric::WriteCallsMb, calls)]);
    if let Some(cpu) = cpu {
        sample.insert(Metric::CpuPerThousand, cpu.as_secs_f64() * 1e3 / operations as f64);
    }
    sample
}

pub(crate) fn peak_mb(pids: &[u32]) -> Result<f64> {
    let bytes: Option<u64> = pids.iter().map(|pid| peak_memory(*pid)).sum();
    Ok(bytes.ok_or("a member has exited")? as f64 / 1e6)
}

/// Waits for the commit, except at the smallest size, which only tests the cases and would spend most of its time here.
pub(crate) async fn settle(pids: &[u32], flags: &CompareFlags) -> Result<()> {
    if flags.percent == 1 { Ok(()) } else { wait_for_commit(pids).await }
}

/// Waits until the servers have committed all writes to their databases and are idle.
pub(crate) async fn wait_for_commit(pids: &[u32]) -> Result<()> {
    tokio::time::sleep(COMMIT_DELAY).await;
    for _ in 0..IDLE_CHECKS_MAX {
        let (cpu, [disk, _]) = (cpu_time(pids)?, bytes_written(pids)?);
        tokio::time::sleep(IDLE_INTERVAL).await;
        if cpu_time(pids)? <= cpu + IDLE_INTERVAL / 10 && bytes_written(pids)?[0] == disk {
            return Ok(());
        }
    }
    Err("the servers were still busy five minutes after the last request".into())
}
