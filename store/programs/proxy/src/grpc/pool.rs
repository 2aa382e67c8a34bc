//! The connections for calls that can last for any time: watches, locks and campaigns.
//!
//! A member's `--max-concurrent-streams` limits each connection. A call beyond that limit would wait until another one
//! ends, which may never happen.

use std::sync::Arc;

use tokio::sync::Mutex;
use tonic::Status;

use super::link::{Connection, Failure};

const CONNECTIONS_MAX: usize = 1024;

/// Each call holds a clone of its connection, so the reference count tells how many streams are in use.
pub(super) struct Pool(Mutex<Vec<Arc<Connection>>>);

impl Pool {
    pub(super) fn new(first: Connection) -> Self {
        Self(Mutex::new(vec![Arc::new(first)]))
    }

    /// Returns a connection with a free stream. Keep it until that stream ends.
    pub(super) async fn reserve(
        &self,
        connect: impl Future<Output = Result<Connection, Failure>>,
    ) -> Result<Arc<Connection>, Failure> {
        let streams = |connection: &Arc<Connection>| Arc::strong_count(connection) - 1;
        let mut all = self.0.lock().await;
        all.retain(|it| !it.channel.is_closed());
        let reserved = match all.iter().find(|it| streams(it) < it.channel.streams_max()) {
            Some(free) => free.clone(),
            None if all.len() >= CONNECTIONS_MAX => {
                return Err(Failure::Refused(too_many_streams()));
            }
            None => all.push_mut(Arc::new(connect.await?)).clone(),
        };
        all.retain(|it| streams(it) > 0);
        Ok(reserved)
    }
}

pub(super) fn too_many_streams() -> Status {
    Status::resource_exhausted("the proxy has too many streams")
}
