//! Short workloads for single RPCs and options, with mutual TLS and authentication.

mod admin;
mod leased;
mod reads;
mod watches;
mod writes;

use std::time::Duration;

pub(crate) use self::{admin::Admin, leased::Leased, reads::Read, watches::Watch, writes::Write};
use crate::connection::Connection;
use crate::dataset::Dataset;
use crate::failure::Result;
use crate::flags::CompareFlags;
use crate::generator::{generate, generate_for};
use crate::meter::{Meter, settle};
use crate::metric::Sample;
use crate::process::Servers;
use crate::users::{ROOT, USER, enable_auth, log_in};

const CLIENTS: usize = 20;
const READ_TIME: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
pub(crate) enum Rpc {
    Read(Read),
    Write(Write),
    Leased(Leased),
    Watch(Watch),
    Admin(Admin),
}

impl Rpc {
    pub(super) async fn run(self, servers: &Servers, flags: &CompareFlags) -> Result<Sample> {
        enable_auth(servers).await?;
        let user = if matches!(self, Self::Admin(_)) { ROOT } else { USER };
        let sweep = &Sweep { servers, flags, clients: log_in(servers, user, CLIENTS).await? };
        match self {
            Self::Read(read) => read.run(sweep).await,
            Self::Write(write) => write.run(sweep).await,
            Self::Leased(leased) => leased.run(sweep).await,
            Self::Watch(watch) => watch.run(sweep).await,
            Self::Admin(admin) => admin.run(sweep).await,
        }
    }
}

struct Sweep<'a> {
    servers: &'a Servers,
    flags: &'a CompareFlags,
    clients: Vec<Connection>,
}

impl Sweep<'_> {
    fn client(&self) -> &Connection {
        &self.clients[0]
    }

    fn data(&self, keys: u64, seed: u64) -> Dataset {
        Dataset::new("key/", keys, self.flags.value_bytes, seed)
    }

    async fn start_meter(&self) -> Result<Meter> {
        settle(&self.servers.pids(), self.flags).await?;
        Meter::start(self.servers.pids())
    }

    async fn measure_reads<C>(
        &self,
        mut clients: Vec<C>,
        operation: impl AsyncFn(&mut C, u64) -> Result<()>,
    ) -> Result<Sample> {
        let (time, meter) = (self.flags.scaled_time(READ_TIME), self.start_meter().await?);
        let (mut sample, completed) =
            generate_for(time, &mut clients, CLIENTS as u64, self.flags.rate, operation).await?;
        sample.extend(meter.finish(completed)?);
        Ok(sample)
    }

    /// The number of writes is fixed, because the faster server would otherwise have to store more.
    async fn measure_writes(
        &self,
        operations: u64,
        operation: impl AsyncFn(&mut Connection, u64) -> Result<()>,
    ) -> Result<Sample> {
        let meter = self.start_meter().await?;
        let mut sample =
            generate(&mut self.clients.clone(), operations, self.flags.rate, operation).await?;
        sample.extend(meter.finish_settled(operations, self.flags).await?);
        Ok(sample)
    }
}
