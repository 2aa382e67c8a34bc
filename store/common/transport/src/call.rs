//! Distinguishes gRPC calls from other requests.

use http::{HeaderValue, Method, Request, Response, StatusCode, Version, header};
use tonic::Status;
use tonic::body::Body;

const TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");

/// Whether a request is a gRPC call, judged by its protocol version, method and content type.
///
/// Only gRPC calls may reach a gRPC service, to prevent cross-site request forgery. Any web page can make a browser
/// send an HTTP/1.1 `text/plain` request to any address, and the service would execute its body as a gRPC message.
pub fn is_call<B>(request: &Request<B>) -> bool {
    request.version() == Version::HTTP_2
        && request.method() == Method::POST
        && is_grpc(content_type(request))
}

fn content_type<B>(request: &Request<B>) -> &[u8] {
    request.headers().get(header::CONTENT_TYPE).map_or(b"", HeaderValue::as_bytes)
}

/// Whether the content type is `application/grpc`, optionally with a subtype or parameters. `application/grpc-web` does
/// not match.
fn is_grpc(content_type: &[u8]) -> bool {
    let rest = content_type.strip_prefix(b"application/grpc");
    rest.is_some_and(|rest| matches!(rest.first(), None | Some(b'+' | b';')))
}

/// Refuses a request that is not a gRPC call but has the path of a gRPC service. The response is etcd's, which depends
/// on the HTTP version.
pub fn refuse<B>(request: &Request<B>) -> Response<Body> {
    if request.version() != Version::HTTP_2 {
        let mut response = Response::new(Body::new("404 page not found\n".to_owned()));
        *response.status_mut() = StatusCode::NOT_FOUND;
        response.headers_mut().insert(header::CONTENT_TYPE, TEXT);
        return response;
    }
    let content_type = content_type(request);
    let (status, http_status) = if is_grpc(content_type) {
        let text = format!(
            "Received a HEADERS frame with :method \"{}\" which should be POST",
            request.method()
        );
        (Status::internal(text), StatusCode::METHOD_NOT_ALLOWED)
    } else {
        let content_type = String::from_utf8_lossy(content_type);
        let text = format!("invalid gRPC request content-type {content_type:?}");
        (Status::invalid_argument(text), StatusCode::UNSUPPORTED_MEDIA_TYPE)
    };
    let mut response = status.into_http();
    *response.status_mut() = http_status;
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_types_are_told_apart_as_by_grpc_go() {
        for grpc in ["application/grpc", "application/grpc+proto", "application/grpc;x=y"] {
            assert!(is_grpc(grpc.as_bytes()), "{grpc}");
        }
        for other in
            ["", "text/plain", "application/json", "application/grpc-web", "application/grp"]
        {
            assert!(!is_grpc(other.as_bytes()), "{other}");
        }
    }

    #[test]
    fn only_a_post_over_http_2_is_a_call() {
        let request = |version, method| {
            let request = Request::builder().version(version).method(method);
            request.header(header::CONTENT_TYPE, "application/grpc").body(()).unwrap()
        };
        let mut call = request(Version::HTTP_2, Method::POST);
        assert!(is_call(&call));
        call.headers_mut().insert(header::CONTENT_TYPE, TEXT);
        assert!(!is_call(&call));
        for (version, method, status) in [
            (Version::HTTP_11, Method::POST, StatusCode::NOT_FOUND),
            (Version::HTTP_2, Method::GET, StatusCode::METHOD_NOT_ALLOWED),
        ] {
            let request = request(version, method);
            assert!(!is_call(&request));
            assert_eq!(refuse(&request).status(), status);
        }
    }
}
