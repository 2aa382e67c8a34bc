//! Reads a member's memory usage from its `/metrics` page.

use crate::cli::Global;
use crate::failure::{Failure, Result};
use crate::http_page::HttpClient;
use crate::metrics::Metrics;
use crate::transport::Transport;

const NAME: &str = "process_resident_memory_bytes";

/// Returns the resident memory in bytes.
pub(super) async fn resident_bytes(endpoint: &str, global: &Global) -> Result<f64> {
    let transport = &Transport::new(global)?;
    let metrics =
        Metrics::fetch(&HttpClient { endpoint, transport, token: None, limit: global.limit() })
            .await;
    let bytes = metrics.and_then(|metrics| metrics.sum(NAME).ok_or(format!("{NAME} is missing")));
    bytes.map_err(|reason| Failure::error(format!("cannot read {endpoint}/metrics: {reason}")))
}
