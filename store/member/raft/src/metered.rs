//! Counts the bytes sent and received on a peer connection.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use detcd_runtime::{Connection, forward_writes};
use tokio::io::{AsyncRead, ReadBuf};

use super::peer_meter::PeerMeter;

pub(super) struct Metered<C = Connection> {
    pub(super) connection: C,
    pub(super) meter: PeerMeter,
}

impl<C> Metered<C> {
    fn sent(&self, bytes: usize) {
        self.meter.sent_bytes.inc_by(bytes as u64);
    }
}

impl AsyncRead for Metered {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.connection).poll_read(context, buffer);
        self.meter.received_bytes.inc_by((buffer.filled().len() - before) as u64);
        read
    }
}

forward_writes!(Metered, sent);
