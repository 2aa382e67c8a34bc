//! Connects the workload of `jepsen-like` to simulated client machines.

use std::future::Future;
use std::time::Duration;

use futures_util::future::BoxFuture;
use jepsen_like::workload::{self, Elapsed};
use openraft_rt::AsyncRuntime;
use sim::cluster::ClientHost;
use sim::{SimRuntime, Streams, World};

use super::connection::{Connection, Protocol};

#[derive(Debug, Clone)]
pub struct Machine {
    host: ClientHost,
    world: World,
    protocol: Protocol,
}

impl Machine {
    pub fn new(host: ClientHost, world: &World) -> Self {
        Self { host, world: world.clone(), protocol: Protocol::default() }
    }

    pub(crate) fn speaking(self, protocol: Protocol) -> Self {
        Self { protocol, ..self }
    }
}

impl workload::World for Machine {
    type Channel = Connection;

    fn elapsed(&self) -> Duration {
        self.world.true_time()
    }

    fn streams(&self) -> Streams {
        self.world.streams()
    }

    fn sleep(&self, time: Duration) -> impl Future<Output = ()> + Send {
        SimRuntime::sleep(time)
    }

    fn slack(&self) -> Duration {
        self.host.slack()
    }

    async fn timeout<F>(&self, limit: Duration, future: F) -> Result<F::Output, Elapsed>
    where
        F: Future + Send,
        F::Output: Send,
    {
        SimRuntime::timeout(limit, future).await.map_err(|_| Elapsed)
    }

    async fn connect(&self, member: usize, limit: Duration, window: u32) -> Option<Connection> {
        let channel = self.host.connect_with_window(member, limit, window).await.ok()?;
        Some(Connection::new(channel, self.protocol.clone()))
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
        let task = self.host.host().spawn(task);
        Box::pin(async { task.await.expect("a client does not panic") })
    }
}
