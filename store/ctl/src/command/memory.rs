//! Reads a member's memory usage from its `/metrics` page.

use detcd_node::runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::cli::Global;
use crate::failure::Failure;
use crate::transport::{Protocol, Transport};

const NAME: &str = "process_resident_memory_bytes";
/// At most this many bytes of `/metrics` are read. etcd's page is much smaller.
const BYTES_MAX: u64 = 64 << 20;

/// Returns the resident memory in bytes.
pub(super) async fn resident_bytes(endpoint: &str, global: &Global) -> Result<f64, Failure> {
    let reading = TokioRuntime::timeout(global.limit(), read(endpoint, global)).await;
    let answer = reading.unwrap_or_else(|_| Err("the server does not answer".to_owned()));
    let bytes = answer.and_then(|answer| value(&answer).ok_or(format!("{NAME} is missing")));
    bytes.map_err(|reason| Failure::error(format!("cannot read {endpoint}/metrics: {reason}")))
}

async fn read(endpoint: &str, global: &Global) -> Result<String, String> {
    let transport = Transport::new(global).map_err(|failure| failure.text.unwrap_or_default())?;
    let mut stream = transport.stream(endpoint, Protocol::Http1).await?;
    // With HTTP/1.0, the server uses no chunked encoding and closes the connection, so the response
    // can be read until EOF.
    let request = "GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n";
    let told = |error: std::io::Error| error.to_string();
    stream.write_all(request.as_bytes()).await.map_err(told)?;
    let mut answer = Vec::new();
    stream.take(BYTES_MAX).read_to_end(&mut answer).await.map_err(told)?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

fn value(metrics: &str) -> Option<f64> {
    let mut lines = metrics.lines();
    lines.find_map(|line| line.strip_prefix(NAME)?.trim().parse().ok())
}

#[cfg(test)]
mod tests {
    use super::value;

    #[test]
    fn the_metric_is_found_among_others() {
        let text = "# TYPE process_resident_memory_bytes gauge\nprocess_resident_memory_bytes \
                    2.8643328e+07\nother 1\n";
        assert_eq!(value(text), Some(28_643_328.0));
        assert_eq!(value("other 1\n"), None);
    }
}
