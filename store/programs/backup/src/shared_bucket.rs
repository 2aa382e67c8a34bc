//! Adapts `object_store`'s requests to a bucket that other jobs and programs use too. Its API offers neither change.

use detcd_backup_policy::is_plain;
use futures_util::future::BoxFuture;
use http::header::IF_NONE_MATCH;
use http::{HeaderValue, Method, StatusCode};
use object_store::client::{HttpClient, HttpError, HttpRequest, HttpResponse, HttpService};

#[derive(Debug)]
pub(crate) struct SharedBucket(pub(crate) HttpClient);

impl HttpService for SharedBucket {
    fn call<'this: 'call, 'call>(
        &'this self,
        request: HttpRequest,
    ) -> BoxFuture<'call, Result<HttpResponse, HttpError>> {
        let is_snapshot = request.uri().path().ends_with(".bak");
        let has = |name| request.uri().query().is_some_and(|query| query.contains(name));
        match *request.method() {
            Method::GET if has("list-type=") => Box::pin(self.list(request)),
            Method::PUT if is_snapshot && !has("uploadId=") => Box::pin(self.create(request)),
            Method::POST if is_snapshot && has("uploadId=") => Box::pin(self.create(request)),
            _ => Box::pin(self.0.execute(request)),
        }
    }
}

impl SharedBucket {
    /// `object_store` fails a whole listing for one key that it cannot represent, such as `a//b`.
    async fn list(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = self.0.execute(request).await?.into_parts();
        let listing = without_foreign_names(&String::from_utf8_lossy(&body.bytes().await?));
        Ok(HttpResponse::from_parts(head, listing.into()))
    }

    /// Asks the server not to replace an object. Some S3-compatible servers reject that request.
    async fn create(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let mut conditional = request.clone();
        conditional.headers_mut().insert(IF_NONE_MATCH, HeaderValue::from_static("*"));
        let response = self.0.execute(conditional).await?;
        match response.status() {
            StatusCode::BAD_REQUEST | StatusCode::FORBIDDEN | StatusCode::NOT_IMPLEMENTED => {
                self.0.execute(request).await
            }
            _ => Ok(response),
        }
    }
}

fn without_foreign_names(listing: &str) -> String {
    let is_own = |path: &str| {
        path.rsplit('/').next().is_some_and(|name| is_plain(name) && name != "." && name != "..")
    };
    let listing = retain(listing, "Contents", |entry| text_of(entry, "Key").is_none_or(is_own));
    retain(&listing, "CommonPrefixes", |entry| {
        text_of(entry, "Prefix").is_none_or(|path| is_own(path.strip_suffix('/').unwrap_or(path)))
    })
}

/// XML escapes `<` in text, so a key cannot pass for a tag.
fn retain(xml: &str, tag: &str, keeps: impl Fn(&str) -> bool) -> String {
    let (start, end) = (format!("<{tag}>"), format!("</{tag}>"));
    let pieces = xml.split_inclusive(&end).map(|piece| match piece.split_once(&start) {
        Some((before, entry)) if !keeps(entry) => before,
        _ => piece,
    });
    pieces.collect()
}

fn text_of<'a>(xml: &'a str, tag: &str) -> Option<&'a str> {
    Some(xml.split_once(&format!("<{tag}>"))?.1.split_once(&format!("</{tag}>"))?.0)
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_listing_loses_only_foreign_names() {
        let listing = |keys: &[&str], folders: &[&str]| {
            let keys = keys.iter().map(|it| format!("<Contents><Key>{it}</Key></Contents>"));
            let folders = folders
                .iter()
                .map(|it| format!("<CommonPrefixes><Prefix>{it}</Prefix></CommonPrefixes>"));
            format!(
                "<R><Prefix>a&amp;/</Prefix>{}<Next/></R>",
                String::from_iter(keys.chain(folders))
            )
        };
        let mixed = listing(
            &["a&amp;/", "a&amp;/..", "a&amp;/x.bak", "a&amp;/&#x1;", "a&amp;/tab\there"],
            &["a&amp;//", "a&amp;/x.bak.changes/", "a&amp;/./"],
        );
        let own = listing(&["a&amp;/x.bak"], &["a&amp;/x.bak.changes/"]);
        assert_eq!(without_foreign_names(&mixed), own);
    }

    /// Answers conditional requests with a status, and records whether each request was conditional.
    #[derive(Debug)]
    struct Server(StatusCode, Arc<Mutex<Vec<bool>>>);

    impl HttpService for Server {
        fn call<'this: 'call, 'call>(
            &'this self,
            request: HttpRequest,
        ) -> BoxFuture<'call, Result<HttpResponse, HttpError>> {
            let is_conditional = request.headers().contains_key(IF_NONE_MATCH);
            self.1.lock().unwrap().push(is_conditional);
            let status = if is_conditional { self.0 } else { StatusCode::OK };
            let response = http::Response::builder().status(status).body(Vec::new().into());
            Box::pin(async { Ok(response.unwrap()) })
        }
    }

    #[test]
    fn a_snapshot_is_created_conditionally_if_the_server_can() {
        for (method, path, status, expected) in [
            (Method::PUT, "/a.bak", 412, &[true][..]),
            (Method::POST, "/a.bak?uploadId=1", 412, &[true]),
            (Method::PUT, "/a.bak", 501, &[true, false]),
            (Method::POST, "/a.bak?uploads=", 412, &[false]),
            (Method::PUT, "/a.bak?partNumber=1&uploadId=1", 412, &[false]),
            (Method::PUT, "/a.bak.changes/1.v1", 412, &[false]),
        ] {
            let seen = Arc::default();
            let server = Server(StatusCode::from_u16(status).unwrap(), Arc::clone(&seen));
            let request = http::Request::builder().method(method).uri(path).body(Vec::new().into());
            let bucket = SharedBucket(HttpClient::new(server));
            bucket.call(request.unwrap()).now_or_never().unwrap().unwrap();
            assert_eq!(*seen.lock().unwrap(), expected, "{path}");
        }
    }
}
