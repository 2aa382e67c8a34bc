//! The connections that carry the watches on one member.
//!
//! A member's `--max-concurrent-streams` limits each connection. A watch beyond that limit would wait until another one
//! ends, which may never happen.

use std::sync::Arc;

use tokio::sync::Mutex;

use super::link::Connection;

/// Each watch holds a clone of its connection, so the reference count tells how many streams are in use.
pub(super) struct Pool(Mutex<Vec<Arc<Connection>>>);

impl Pool {
    pub(super) fn new(first: Connection) -> Self {
        Self(Mutex::new(vec![Arc::new(first)]))
    }

    /// Returns a connection with a free stream. Keep it until that stream ends.
    pub(super) async fn reserve(
        &self,
        connect: impl Future<Output = Result<Connection, String>>,
    ) -> Result<Arc<Connection>, String> {
        let streams = |connection: &Arc<Connection>| Arc::strong_count(connection) - 1;
        let mut all = self.0.lock().await;
        let reserved = match all.iter().find(|it| streams(it) < it.channel.streams_max()) {
            Some(free) => free.clone(),
            None => all.push_mut(Arc::new(connect.await?)).clone(),
        };
        all.retain(|it| streams(it) > 0);
        Ok(reserved)
    }
}
