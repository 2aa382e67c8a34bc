//! Metrics for the log's writes and syncs.

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use detcd_runtime::{Disk, File, Runtime};
use detcd_telemetry::meter::{gauge, histogram, meter};
use openraft_rt::Instant;
use prometheus::{Histogram, IntGauge};

meter! {
    pub struct LogMeter {
        syncs: Histogram = histogram(
            "etcd_disk_wal_fsync_duration_seconds",
            "Durations of syncs of the write-ahead log.",
            0.001,
            14,
        ),
        writes: Histogram = histogram(
            "etcd_disk_wal_write_duration_seconds",
            "Durations of writes to the write-ahead log, without syncs.",
            0.001,
            14,
        ),
        written_bytes: IntGauge = gauge(
            "etcd_disk_wal_write_bytes_total",
            "Bytes written to the write-ahead log.",
        ),
    }
}

/// A longer sync is logged, as in etcd.
const SLOW_SYNC: Duration = Duration::from_secs(1);

/// A disk that records how long writes and syncs of its files take.
#[derive(Debug)]
pub(super) struct MeteredDisk<R> {
    disk: Arc<dyn Disk>,
    meter: LogMeter,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> MeteredDisk<R> {
    pub(super) fn new(disk: Arc<dyn Disk>, meter: LogMeter) -> Self {
        Self { disk, meter, runtime: PhantomData }
    }
}

impl<R: Runtime> Disk for MeteredDisk<R> {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        let file = self.disk.open(name, create)?;
        Ok(Arc::new(MeteredFile::<R> { file, meter: self.meter.clone(), runtime: PhantomData }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.remove(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        self.disk.list()
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir()
    }
}

#[derive(Debug)]
struct MeteredFile<R> {
    file: Arc<dyn File>,
    meter: LogMeter,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> File for MeteredFile<R> {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let begin = R::Instant::now();
        self.file.write_at(offset, data)?;
        self.meter.writes.observe(begin.elapsed().as_secs_f64());
        self.meter.written_bytes.add(i64::try_from(data.len()).unwrap_or(i64::MAX));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let begin = R::Instant::now();
        self.file.sync()?;
        let took = begin.elapsed();
        self.meter.syncs.observe(took.as_secs_f64());
        if took > SLOW_SYNC {
            tracing::warn!(?took, "expected-duration" = ?SLOW_SYNC, "slow fdatasync");
        }
        Ok(())
    }
}
