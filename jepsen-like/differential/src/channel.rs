//! One HTTP/2 connection over TCP for the typed client.

use std::io;

pub use jepsen_like::http2::TcpChannel as Channel;

const WINDOW_BYTES: u32 = 2 << 20;

/// `address` is `host:port`.
pub async fn connect(address: &str) -> io::Result<Channel> {
    jepsen_like::http2::connect(address, WINDOW_BYTES).await
}
