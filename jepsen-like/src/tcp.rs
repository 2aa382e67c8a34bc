//! Connects clients to real servers, with tokio and HTTP/2 over TCP.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use crate::http2::{TcpChannel, connect};
use crate::workload::{Elapsed, RealWorld, World};
use futures_util::future::BoxFuture;
use sim_random::Streams;
use tokio::time::Instant;

/// A cluster of real servers; clones share it.
#[derive(Debug, Clone)]
pub struct TcpWorld {
    began: Instant,
    streams: Streams,
    members: Arc<[String]>,
    connection: Option<TcpChannel>,
}

impl TcpWorld {
    /// `members` contains client addresses (`host:port`); the first is member 1. The run starts at the time of this
    /// call.
    pub fn new(seed: u64, members: Vec<String>) -> Self {
        Self {
            began: Instant::now(),
            streams: Streams::new(seed),
            members: members.into(),
            connection: None,
        }
    }

    pub fn address(&self, member: usize) -> &str {
        &self.members[member - 1]
    }

    /// All sessions of the result share `connection`, so its member treats them as one client.
    pub fn on_connection(&self, connection: TcpChannel) -> Self {
        Self { connection: Some(connection), ..self.clone() }
    }
}

impl RealWorld for TcpWorld {
    fn next_round(&self) -> Self {
        Self { streams: Streams::new(self.streams.seed().wrapping_add(1)), ..self.clone() }
    }

    fn count(&self) -> usize {
        self.members.len()
    }
}

impl World for TcpWorld {
    type Channel = TcpChannel;

    fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    fn streams(&self) -> Streams {
        self.streams
    }

    fn sleep(&self, time: Duration) -> impl Future<Output = ()> + Send {
        tokio::time::sleep(time)
    }

    async fn timeout<F>(&self, limit: Duration, future: F) -> Result<F::Output, Elapsed>
    where
        F: Future + Send,
        F::Output: Send,
    {
        tokio::time::timeout(limit, future).await.map_err(|_| Elapsed)
    }

    async fn connect(&self, member: usize, limit: Duration, window: u32) -> Option<TcpChannel> {
        if self.connection.is_some() {
            return self.connection.clone();
        }
        let address = self.members.get(member.checked_sub(1)?)?;
        tokio::time::timeout(limit, connect(address, window)).await.ok()?.ok()
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> BoxFuture<'static, ()> {
        let task = tokio::spawn(task);
        Box::pin(async { task.await.expect("a client does not panic") })
    }
}
