//! Cuts links, and resets their connections.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};

use detcd_node::runtime::Connection;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::lock;

/// The number of the clients as an end of a link. Members count from 1.
pub(super) const CLIENTS: usize = 0;

/// A sender and a receiver.
pub(super) type Link = (usize, usize);

#[derive(Clone, Default)]
pub(super) struct Links(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    last_id: u64,
    cuts: BTreeMap<u64, BTreeSet<Link>>,
    /// The connections that have not been reset.
    connections: BTreeMap<u64, Waiters>,
}

/// The tasks that use the two directions of a connection.
type Waiters = BTreeMap<Link, Waker>;

impl Links {
    /// Holds back all data on `links` until [`Self::heal`] gets the returned id.
    pub(super) fn cut(&self, links: BTreeSet<Link>) -> u64 {
        let State { last_id, cuts, .. } = &mut *lock(&self.0);
        *last_id += 1;
        cuts.insert(*last_id, links);
        *last_id
    }

    pub(super) fn heal(&self, cut: u64) {
        let mut state = lock(&self.0);
        state.cuts.remove(&cut);
        state.connections.values().flat_map(Waiters::values).for_each(Waker::wake_by_ref);
    }

    /// Returns whether the links had a connection.
    pub(super) fn reset(&self, links: &BTreeSet<Link>) -> bool {
        let is_hit = |_: &u64, it: &mut Waiters| it.keys().any(|link| links.contains(link));
        let hit: Vec<_> = lock(&self.0).connections.extract_if(.., is_hit).collect();
        hit.iter().flat_map(|(_, waiters)| waiters.values()).for_each(Waker::wake_by_ref);
        !hit.is_empty()
    }

    /// Wraps the end of a connection that belongs to `local`.
    pub(super) fn gate(&self, local: usize, remote: usize, connection: Connection) -> Connection {
        let State { last_id, connections, .. } = &mut *lock(&self.0);
        *last_id += 1;
        connections.insert(*last_id, Waiters::new());
        Box::new(Gate { links: self.clone(), id: *last_id, local, remote, connection })
    }
}

struct Gate {
    links: Links,
    id: u64,
    local: usize,
    remote: usize,
    connection: Connection,
}

impl Gate {
    fn poll_open(&self, link: Link, task: &Context<'_>) -> Poll<io::Result<()>> {
        let mut state = lock(&self.links.0);
        let Some(waiters) = state.connections.get_mut(&self.id) else {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        };
        waiters.insert(link, task.waker().clone());
        let is_cut = state.cuts.values().any(|cut| cut.contains(&link));
        if is_cut { Poll::Pending } else { Poll::Ready(Ok(())) }
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        lock(&self.links.0).connections.remove(&self.id);
    }
}

impl AsyncRead for Gate {
    fn poll_read(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_open((self.remote, self.local), task))?;
        Pin::new(&mut self.connection).poll_read(task, buffer)
    }
}

impl AsyncWrite for Gate {
    fn poll_write(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        data: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open((self.local, self.remote), task))?;
        Pin::new(&mut self.connection).poll_write(task, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(task)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_shutdown(task)
    }
}
