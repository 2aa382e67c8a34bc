//! Sends HTTP/1.1 requests as text.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use super::daemon::{PATIENCE, eventually};

/// Sends a request and leaves the connection open. `request` is the method and the path.
pub(super) fn send(port: u16, request: &str, headers: &str, body: &[u8]) -> TcpStream {
    let mut connection = TcpStream::connect(("127.0.0.1", port)).unwrap();
    connection.set_read_timeout(Some(PATIENCE)).unwrap();
    let host = if headers.contains("host: ") { "" } else { "host: member\r\n" };
    let length = body.len();
    let head = format!("{request} HTTP/1.1\r\n{host}{headers}content-length: {length}\r\n\r\n");
    connection.write_all(&[head.as_bytes(), body].concat()).unwrap();
    connection
}

/// Returns the whole response.
pub(super) fn answer(port: u16, request: &str, headers: &str, body: &[u8]) -> String {
    let headers = format!("connection: close\r\n{headers}");
    let mut answer = Vec::new();
    send(port, request, &headers, body).read_to_end(&mut answer).unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

pub(super) fn get(port: u16, path: &str) -> String {
    answer(port, &format!("GET {path}"), "", &[])
}

pub(super) async fn until_healthy(port: u16) {
    eventually("/health reports health", async || {
        TcpStream::connect(("127.0.0.1", port)).ok()?;
        get(port, "/health").contains("200 OK").then_some(())
    })
    .await;
}
