//! Converts HTTP headers to gRPC metadata and back.

use axum::http::{HeaderMap, HeaderName, header};
use detcd_transport as transport;
use tonic::Status;
use tonic::metadata::MetadataMap;

const PREFIX: &str = "grpc-metadata-";
/// gRPC itself uses metadata with this prefix, so the gateway does not let clients set such metadata.
const RESERVED: &str = "grpc-";

/// Forwards `Authorization`, `Grpc-Timeout`, and each `Grpc-Metadata-*` header with its prefix stripped.
pub(super) fn of_request(headers: &HeaderMap) -> Result<MetadataMap, Status> {
    let mut metadata = HeaderMap::new();
    for (name, value) in headers {
        if *name == header::AUTHORIZATION {
            metadata.append(name, value.clone());
        } else if let Some(name) = name.as_str().strip_prefix(PREFIX)
            && !name.starts_with(RESERVED)
            && let Ok(name) = HeaderName::try_from(name)
        {
            metadata.append(name, value.clone());
        }
    }
    if let Some(text) = headers.get(transport::TIMEOUT) {
        let timeout = transport::timeout(headers).map_err(|_| {
            let text = String::from_utf8_lossy(text.as_bytes());
            Status::invalid_argument(format!("invalid grpc-timeout: {text}"))
        })?;
        // The gateway treats a timeout of zero as no timeout.
        if timeout.is_some_and(|timeout| !timeout.is_zero()) {
            metadata.insert(transport::TIMEOUT, text.clone());
        }
    }
    Ok(MetadataMap::from_headers(metadata))
}

/// Converts the gRPC metadata of a response to `Grpc-Metadata-` headers.
pub(super) fn of_response(metadata: &MetadataMap) -> HeaderMap {
    let metadata = metadata.clone().into_headers();
    let shown = metadata.iter().filter(|(name, _)| !name.as_str().starts_with(RESERVED));
    let named = shown.filter_map(|(name, value)| {
        let name = HeaderName::try_from(format!("{PREFIX}{name}")).ok()?;
        Some((name, value.clone()))
    });
    named.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_token_timeout_and_custom_metadata_are_forwarded() {
        let given = [
            ("authorization", "abc.5"),
            ("grpc-metadata-hasleader", "true"),
            ("grpc-timeout", "5S"),
            ("grpc-metadata-grpc-encoding", "gzip"),
            ("content-type", "application/json"),
            ("cookie", "a=b"),
        ];
        let headers =
            given.map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap()));
        let metadata = of_request(&HeaderMap::from_iter(headers)).unwrap().into_headers();
        assert_eq!(metadata.len(), 3, "{metadata:?}");
        assert_eq!(metadata["authorization"], "abc.5");
        assert_eq!(metadata["hasleader"], "true");
        assert_eq!(metadata["grpc-timeout"], "5S");
    }
}
