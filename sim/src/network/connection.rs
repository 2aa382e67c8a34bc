//! A connection: two ends and a pipe in each direction.

use std::collections::VecDeque;
use std::task::Waker;

use bytes::BytesMut;

use crate::network::host::HostId;
use crate::random::Key;

/// An end of a connection, or the pipe that this end writes to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Client,
    Server,
}

impl Side {
    pub(super) fn other(self) -> Self {
        match self {
            Self::Client => Self::Server,
            Self::Server => Self::Client,
        }
    }
}

#[derive(Debug)]
pub(super) struct Connection {
    /// The key for random draws about this connection, such as latencies. Connections between other hosts do not affect
    /// the key.
    pub(super) key: Key,
    ends: [End; 2],
    pipes: [Pipe; 2],
}

#[derive(Debug)]
pub(super) struct End {
    pub(super) host: HostId,
    pub(super) status: Status,
    /// When this end learns that the connection was reset. `None` means no reset.
    pub(super) reset_at: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Open,
    /// The process or the operating system has closed this end. It answers incoming data with a reset.
    Closed,
    /// The host of this end went down without closing the connection. Nothing answers until the host is up again.
    Vanished,
}

/// Bytes in transit, and received bytes that were not read yet.
#[derive(Debug, Default)]
pub(super) struct Pipe {
    pub(super) segments: VecDeque<Segment>,
    pub(super) count: u64,
    /// The latest arrival time so far. Later segments do not arrive earlier, so the order is kept.
    pub(super) last_arrival: u64,
    /// Number of written bytes that the reader has not acknowledged.
    pub(super) outstanding: usize,
    /// The bytes in `outstanding` that the reader has read but could not acknowledge, for example because the link is
    /// cut.
    pub(super) unacknowledged: usize,
    /// Whether all further data is silently lost, as if a firewall between the hosts had dropped the connection's
    /// state.
    pub(super) is_silent: bool,
    pub(super) end: Option<Arrival>,
    pub(super) reader: Option<Waker>,
    /// When a timer will wake the reader. No timer is running if this is `None` or in the past.
    pub(super) due: Option<u64>,
    pub(super) writer: Option<Waker>,
}

#[derive(Debug)]
pub(super) struct Segment {
    pub(super) bytes: BytesMut,
    pub(super) sent_at: u64,
    pub(super) arrival: Arrival,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arrival {
    /// The segment is held back until the link is healed and the receiving host is up.
    Held,
    At(u64),
}

impl Connection {
    pub(super) fn new(key: Key, client: HostId, server: HostId) -> Self {
        let ends = [client, server].map(|host| End { host, status: Status::Open, reset_at: None });
        Self { key, ends, pipes: [Pipe::default(), Pipe::default()] }
    }

    pub(super) fn end(&mut self, side: Side) -> &mut End {
        &mut self.ends[side as usize]
    }

    pub(super) fn pipe_from(&mut self, side: Side) -> &mut Pipe {
        &mut self.pipes[side as usize]
    }

    /// Returns the hosts of the writer and the reader of a pipe.
    pub(super) fn route(&self, from: Side) -> (HostId, HostId) {
        (self.ends[from as usize].host, self.ends[from.other() as usize].host)
    }

    /// Records that the host of an end went down without closing the connection. Data that this end has not read is
    /// held until the host is up again.
    pub(super) fn vanish(&mut self, side: Side) {
        if self.end(side).status != Status::Open {
            return;
        }
        self.end(side).status = Status::Vanished;
        let incoming = self.pipe_from(side.other());
        for segment in &mut incoming.segments {
            segment.arrival = Arrival::Held;
        }
        if let Some(end) = &mut incoming.end {
            *end = Arrival::Held;
        }
    }

    /// Whether both ends consider the connection open although it loses all data in one direction.
    pub(super) fn is_half_open(&self) -> bool {
        self.ends.iter().all(|end| end.status == Status::Open) && self.is_silent()
    }

    /// Whether at least one direction loses all data.
    pub(super) fn is_silent(&self) -> bool {
        self.pipes.iter().any(|pipe| pipe.is_silent)
    }

    pub(super) fn is_over(&self) -> bool {
        self.ends.iter().all(|end| end.status != Status::Open)
    }
}

impl Pipe {
    /// Whether data is held back because the link is cut or the receiving host is down.
    pub(super) fn is_held(&self) -> bool {
        self.end == Some(Arrival::Held)
            || self.segments.back().is_some_and(|segment| segment.arrival == Arrival::Held)
    }

    /// Whether a closed reader answers with a reset. Only data causes one, and not while it waits behind a cut link.
    /// Data in a silent pipe never arrives, so there the reset stands in for the writer's retransmission timeout.
    pub(super) fn causes_reset(&self) -> bool {
        self.segments.front().is_some_and(|first| self.is_silent || first.arrival != Arrival::Held)
    }

    /// Caps all scheduled arrival times at `latest`. Returns whether any of them changed.
    pub(super) fn hasten(&mut self, latest: u64) -> bool {
        let mut is_changed = false;
        let arrivals = self.segments.iter_mut().map(|segment| &mut segment.arrival);
        for arrival in arrivals.chain(self.end.as_mut()) {
            if let Arrival::At(at) = arrival
                && *at > latest
            {
                *at = latest;
                is_changed = true;
            }
        }
        self.last_arrival = self.last_arrival.min(latest);
        is_changed
    }

    /// When the reader gets the next data or the end of the stream. `None` means that nothing is on its way, or that it
    /// is held back.
    pub(super) fn next_arrival(&self) -> Option<u64> {
        let next = match self.segments.front() {
            Some(segment) => Some(segment.arrival),
            None => self.end,
        };
        match next {
            Some(Arrival::At(at)) => Some(at),
            Some(Arrival::Held) | None => None,
        }
    }

    /// Copies received bytes into a buffer and returns their number.
    pub(super) fn take(&mut self, buffer: &mut tokio::io::ReadBuf<'_>, now: u64) -> usize {
        let before = buffer.remaining();
        while buffer.remaining() > 0
            && let Some(segment) = self.segments.front_mut()
            && matches!(segment.arrival, Arrival::At(at) if at <= now)
        {
            let count = segment.bytes.len().min(buffer.remaining());
            buffer.put_slice(&segment.bytes.split_to(count));
            if segment.bytes.is_empty() {
                self.segments.pop_front();
            }
        }
        before - buffer.remaining()
    }
}
