//! Tells TLS from plain text on a port that serves both.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use detcd_runtime::{Connection, forward_writes};
use tokio::io::{AsyncRead, AsyncReadExt as _, ReadBuf};

/// The type of the record that starts a TLS connection. No HTTP method begins with this byte.
const HANDSHAKE: u8 = 0x16;

/// Waits for the client's first byte. Returns the connection with that byte unread, and whether it uses TLS.
pub(super) async fn sniff(mut connection: Connection) -> io::Result<(Connection, bool)> {
    let first = connection.read_u8().await?;
    Ok((Box::new(Rewound { first: Some(first), connection }), first == HANDSHAKE))
}

struct Rewound<C> {
    first: Option<u8>,
    connection: C,
}

impl<C: AsyncRead + Unpin> AsyncRead for Rewound<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.first.take_if(|_| buffer.remaining() > 0) {
            Some(first) => {
                buffer.put_slice(&[first]);
                Poll::Ready(Ok(()))
            }
            None => Pin::new(&mut self.connection).poll_read(context, buffer),
        }
    }
}

forward_writes!(Rewound);
