//! Treats the paths of HTTP requests as Go's `ServeMux` does.

use axum::http::uri::PathAndQuery;
use axum::http::{Request, Response, Uri};
use axum::response::{IntoResponse, Redirect};
use percent_encoding::percent_decode_str;
use tonic::body::Body;

/// Redirects a path with empty or dot segments, such as `//v3/kv/range`. Status 307 keeps the method and the body.
pub(super) fn redirect(uri: &Uri) -> Option<Response<Body>> {
    let clean = cleaned(uri.path()).filter(|clean| clean != uri.path())?;
    // A browser would read a leading `/\` as the start of another host.
    let mut location = clean.replace('\\', "%5C");
    location.extend(uri.query().into_iter().flat_map(|query| ["?", query]));
    Some(Redirect::temporary(&location).into_response().map(Body::new))
}

/// Decodes escapes such as `%2F`. A path that would get characters which no route has stays as it is.
pub(super) fn decode<B>(request: &mut Request<B>) {
    if let Some(uri) = decoded(request.uri()) {
        *request.uri_mut() = uri;
    }
}

fn cleaned(path: &str) -> Option<String> {
    let mut segments = Vec::new();
    for segment in path.strip_prefix('/')?.split('/') {
        match segment {
            "" | "." => {}
            ".." => _ = segments.pop(),
            name => segments.push(name),
        }
    }
    if path.ends_with('/') || segments == ["v3"] {
        segments.push("");
    }
    Some(format!("/{}", segments.join("/")))
}

fn decoded(uri: &Uri) -> Option<Uri> {
    let mut path = percent_decode_str(uri.path()).decode_utf8().ok()?.into_owned();
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "/-_".contains(letter);
    if path == uri.path() || !path.chars().all(is_plain) {
        return None;
    }
    path.extend(uri.query().into_iter().flat_map(|query| ["?", query]));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(path).ok()?);
    Uri::from_parts(parts).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unclean_paths_are_redirected_within_the_host() {
        for (path, expected) in [
            ("//v3/kv/range", Some("/v3/kv/range")),
            ("/v3//kv/./x/../range?a=//", Some("/v3/kv/range?a=//")),
            ("/../health", Some("/health")),
            ("/debug//", Some("/debug/")),
            ("/v3", Some("/v3/")),
            ("//\\host", Some("/%5Chost")),
            ("/v3/kv/range", None),
            ("/", None),
            ("*", None),
        ] {
            let response = redirect(&path.parse().unwrap());
            let location = response.as_ref().map(|it| it.headers()["location"].to_str().unwrap());
            assert_eq!(location, expected, "{path}");
        }
    }

    #[test]
    fn escapes_in_paths_are_decoded() {
        let of = |path: &str| decoded(&path.parse().unwrap()).map(|uri| uri.to_string());
        assert_eq!(of("/v3/kv%2F%72ange?a=%2F").unwrap(), "/v3/kv/range?a=%2F");
        assert_eq!([of("/health%3Fx"), of("/a/%2E%2E/b"), of("/%ff")], [None, None, None]);
    }
}
