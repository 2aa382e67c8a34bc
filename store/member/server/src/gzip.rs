//! Decides which responses are compressed.

use axum::http::header::HeaderName;
use axum::http::{HeaderValue, Request};

const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");
const ACCEPTED: HeaderName = HeaderName::from_static("grpc-accept-encoding");
const GZIP: HeaderValue = HeaderValue::from_static("gzip");

/// Makes the server compress the response if and only if the request is compressed, like gRPC's Go servers. The
/// client's list of accepted encodings is ignored, because most clients send it without ever using compression.
pub(super) fn answered_alike<B>(mut request: Request<B>) -> Request<B> {
    let headers = request.headers_mut();
    if headers.get(ENCODING) == Some(&GZIP) {
        headers.insert(ACCEPTED, GZIP);
    } else {
        headers.remove(ACCEPTED);
    }
    request
}
