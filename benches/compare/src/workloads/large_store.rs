//! The operations whose cost grows with the store. They run one after another on a single member.

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use detcd_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, RangeRequest, SnapshotRequest, SnapshotResponse,
};
use prost::Message;

use crate::connection::{Connection, method};
use crate::dataset::{Dataset, PAGE_KEYS};
use crate::disk_use::{database_mb, settled_database_mb};
use crate::failure::{Result, ensure};
use crate::fields::{self, tag};
use crate::flags::CompareFlags;
use crate::meter::{ChildMeter, Meter, peak_mb, wait_for_commit};
use crate::metric::{Metric, Sample};
use crate::probe::Probe;
use crate::process::{Program, Servers};
use crate::startup::{QUOTA_FLAG, start, wait_until_ready};

const PREFIX: &str = "key/";
const REST_TIME: Duration = Duration::from_secs(10);
/// A database has settled if it keeps its size for this long.
const QUIET_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    Load,
    Rest,
    Restart,
    RangeStream,
    KeyPages,
    Pages,
    Save,
    Restore,
    WholeScan,
    Compact,
    Defragment,
}

impl Step {
    /// Whether this step works on what the step `earlier` leaves behind.
    pub(crate) fn needs(self, earlier: Self) -> bool {
        matches!(
            (self, earlier),
            (_, Self::Load) | (Self::Restore, Self::Save) | (Self::Defragment, Self::Compact)
        )
    }

    /// Whether the step `next` or a later one verifies the same keys and values, so that this step need not.
    pub(crate) fn is_verified_by(self, next: Option<Self>) -> bool {
        matches!(
            (self, next),
            (Self::Load | Self::Rest, Some(Self::Rest | Self::Restart))
                | (Self::Restart, Some(Self::RangeStream))
                | (Self::Compact, Some(Self::Defragment))
        )
    }
}

fn dataset(flags: &CompareFlags, seed: u64) -> Dataset {
    if flags.variant.pods {
        Dataset::of_pods(flags.keys, flags.value_bytes, seed)
    } else {
        Dataset::new(PREFIX, flags.keys, flags.value_bytes, seed)
    }
}

pub(crate) struct LargeStore<'a> {
    program: &'a Program,
    flags: &'a CompareFlags,
    server: Servers,
    data: Dataset,
    /// Whether the process has served no scan or write since its restart.
    is_fresh: bool,
    /// The size of the database after the load.
    loaded_mb: f64,
}

impl<'a> LargeStore<'a> {
    pub(crate) async fn start(program: &'a Program, flags: &'a CompareFlags) -> Result<Self> {
        let server = start(Servers::new(program, 1, &flags.folder)?).await?;
        let data = dataset(flags, 0);
        Ok(Self { program, flags, server, data, is_fresh: false, loaded_mb: 0.0 })
    }

    pub(crate) fn log_tails(&self) -> String {
        self.server.log_tails()
    }

    pub(crate) async fn run(&mut self, step: Step, next: Option<Step>) -> Result<Sample> {
        let needs_fresh = matches!(step, Step::RangeStream | Step::WholeScan | Step::Compact);
        if needs_fresh && !self.is_fresh {
            // The server keeps memory from earlier scans and verifications, which would count towards this step's peak.
            self.restart().await?;
        }
        let mut sample = self.measure(step).await?;
        self.add_disk_use(step, &mut sample).await?;
        let changes_store = matches!(
            step,
            Step::Load | Step::Rest | Step::Restart | Step::Compact | Step::Defragment
        );
        let must_verify = changes_store && !step.is_verified_by(next);
        if must_verify {
            self.data.verify(&self.server.endpoints()).await?;
        }
        self.is_fresh = step == Step::Restart && !must_verify;
        if step == Step::Save && next != Some(Step::Restore) {
            fs::remove_file(self.snapshot_path())?;
        }
        Ok(sample)
    }

    async fn add_disk_use(&mut self, step: Step, sample: &mut Sample) -> Result<()> {
        let (data_dir, quiet) = (self.server.data_dir(0), self.flags.scaled_time(QUIET_TIME));
        let size = match step {
            Step::Load => settled_database_mb(data_dir, quiet).await?,
            Step::Compact | Step::Defragment => database_mb(data_dir)?,
            _ => return Ok(()),
        };
        sample.insert(Metric::DatabaseMb, size);
        if step == Step::Load {
            self.loaded_mb = size;
        } else {
            sample.insert(Metric::DatabaseGrowth, size / self.loaded_mb);
        }
        Ok(())
    }

    async fn measure(&mut self, step: Step) -> Result<Sample> {
        let endpoints = self.server.endpoints();
        let client = &Connection::open(&endpoints[0]).await?;
        match step {
            Step::Load => self.measure_write(self.data.write(&endpoints)).await,
            Step::Rest => {
                let probe = Probe::start(endpoints[0].clone());
                tokio::time::sleep(self.flags.scaled_time(REST_TIME)).await;
                probe.finish().await
            }
            Step::Restart => self.restart().await,
            Step::RangeStream => self.measure_read(self.stream(client)).await,
            Step::KeyPages => self.measure_read(self.scan(client, PAGE_KEYS, true)).await,
            Step::Pages => self.measure_read(self.scan(client, PAGE_KEYS, false)).await,
            Step::WholeScan => self.measure_read(self.scan(client, 0, false)).await,
            Step::Save => self.measure_read(self.save(client)).await,
            Step::Restore => self.restore().await,
            Step::Compact => self.compact(client).await,
            Step::Defragment => {
                let request = DefragmentRequest {};
                self.measure_write(client.unary(method!("Maintenance/Defragment"), &request)).await
            }
        }
    }

    async fn measure_read(&self, operation: impl Future<Output = Result<()>>) -> Result<Sample> {
        let meter = Meter::start(self.server.pids())?;
        let probe = Probe::start(self.server.endpoints().remove(0));
        operation.await?;
        let mut sample = meter.finish(self.data.keys)?;
        sample.extend(probe.finish().await?);
        Ok(sample)
    }

    async fn measure_write(&self, operation: impl Future<Output = Result<()>>) -> Result<Sample> {
        let meter = Meter::start(self.server.pids())?;
        let probe = Probe::start(self.server.endpoints().remove(0));
        operation.await?;
        probe.stop();
        let mut sample = meter.finish_after_commit(self.data.keys).await?;
        sample.extend(probe.finish().await?);
        Ok(sample)
    }

    /// Measures the time from starting the process until its first linearizable read.
    async fn restart(&mut self) -> Result<Sample> {
        self.server.kill(0)?;
        self.server.spawn()?;
        let meter = Meter::start(self.server.pids())?;
        wait_until_ready(&mut self.server).await?;
        meter.finish(self.data.keys)
    }

    /// Reads all keys at one revision, in pages of `limit` keys. A limit of 0 reads all keys with one request.
    async fn scan(&self, client: &Connection, limit: u64, keys_only: bool) -> Result<()> {
        let (mut next, revision, limit) = (0, client.revision().await?, limit as i64);
        while next < self.data.keys {
            let request = RangeRequest { limit, revision, keys_only, ..self.data.range_from(next) };
            let page = self.data.check(next, &client.range_encoded(&request).await?, keys_only)?;
            next = page.next;
            ensure!(page.more || next == self.data.keys, "the scan ended after {next} keys");
        }
        Ok(())
    }

    async fn stream(&self, client: &Connection) -> Result<()> {
        let mut call = client.request(method!("KV/RangeStream"), &self.data.range_from(0)).await?;
        let mut next = 0;
        while let Some(response) = call.next_encoded().await? {
            let [range] = fields::find(&response, [tag::STREAM_RANGE])?;
            next = self.data.check(next, range.bytes, false)?.next;
        }
        ensure!(next == self.data.keys, "the stream ended after {next} keys");
        Ok(())
    }

    fn snapshot_path(&self) -> PathBuf {
        self.server.folder().join("snapshot.db")
    }

    async fn save(&self, client: &Connection) -> Result<()> {
        let mut file = File::create(self.snapshot_path())?;
        let mut call = client.request(method!("Maintenance/Snapshot"), &SnapshotRequest {}).await?;
        let mut remaining = None;
        while let Some(response) = call.next_encoded().await? {
            let SnapshotResponse { blob, remaining_bytes, .. } =
                SnapshotResponse::decode(response)?;
            if !self.flags.variant.discard_snapshot {
                file.write_all(&blob)?;
            }
            remaining = Some(remaining_bytes);
        }
        ensure!(remaining == Some(0), "the snapshot is incomplete");
        Ok(file.sync_all()?)
    }

    /// Measures `etcdutl snapshot restore` or its detcd counterpart. A second member then starts on the restored data
    /// directory, and its keys are verified.
    async fn restore(&self) -> Result<Sample> {
        let mut restored =
            Servers::new(self.program, 1, self.server.folder())?.with_flag(QUOTA_FLAG);
        let sample = self.restore_into(&mut restored).await;
        sample.map_err(|error| format!("{error}{}", restored.log_tails()).into())
    }

    async fn restore_into(&self, restored: &mut Servers) -> Result<Sample> {
        let (meter, mut peak) = (ChildMeter::start()?, 0.0);
        restored.spawn_restore(&self.snapshot_path())?;
        let status = loop {
            // `/proc` shows the peak memory of a process only until the process exits.
            peak = peak_mb(&restored.pids()).unwrap_or(peak);
            if let Some((_, status)) = restored.exited()? {
                break status;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        };
        let mut sample = meter.finish(self.data.keys)?;
        sample.insert(Metric::PeakMb, peak);
        ensure!(status.success(), "the restore ended with {status}");
        fs::remove_file(self.snapshot_path())?;
        restored.spawn()?;
        wait_until_ready(restored).await?;
        self.data.verify(&restored.endpoints()).await?;
        Ok(sample)
    }

    /// First overwrites every key, so that the compaction has one old version of each key to remove.
    async fn compact(&mut self, client: &Connection) -> Result<Sample> {
        self.data = dataset(self.flags, 1);
        self.data.write(&self.server.endpoints()).await?;
        wait_for_commit(&self.server.pids()).await?;
        let request = CompactionRequest { revision: client.revision().await?, physical: true };
        let meter = Meter::start(self.server.pids())?;
        let probe = Probe::start(self.server.endpoints().remove(0));
        client.unary::<()>(method!("KV/Compact"), &request).await?;
        // detcd frees the space after it has answered.
        let freed = async |pids: &[u32]| {
            settled_database_mb(self.server.data_dir(0), self.flags.scaled_time(QUIET_TIME))
                .await?;
            probe.stop();
            wait_for_commit(pids).await
        };
        let mut sample = meter.finish_after(self.data.keys, freed).await?;
        sample.extend(probe.finish().await?);
        let revision = request.revision - 1;
        let read = RangeRequest { key: self.data.key(0), revision, ..RangeRequest::default() };
        match client.range(&read).await {
            Err(error) if error.to_string().contains("revision has been compacted") => Ok(sample),
            Err(error) => Err(error),
            Ok(_) => Err(format!("the compacted revision {revision} is still readable").into()),
        }
    }
}
