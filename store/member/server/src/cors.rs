//! Protects the HTTP endpoints from untrusted web pages, with CORS and a whitelist of host names.

use axum::http::header::{self, HeaderValue};
use axum::http::{HeaderMap, Request, Response, StatusCode, Uri, uri};
use tonic::body::Body;

/// The wildcard that allows every origin or host name.
const ALL: &str = "*";

/// The allowed origins (`--cors`) and host names (`--host-whitelist`).
#[derive(Debug)]
pub(super) struct CorsPolicy {
    origins: Vec<String>,
    hosts: Vec<String>,
}

impl CorsPolicy {
    pub(super) fn new(origins: &[String], hosts: &[String]) -> Self {
        Self { origins: origins.to_vec(), hosts: hosts.to_vec() }
    }

    /// Refuses a request whose host name is not in the whitelist. This prevents DNS rebinding: an attacker points a web
    /// page's host name at this member, and the browser then lets the page read the member's responses (CVE-2018-5702).
    pub(super) fn refuse_host<B>(&self, request: &Request<B>) -> Option<Response<Body>> {
        let host = host(request.headers(), request.uri());
        if allows(&self.hosts, &host) {
            return None;
        }
        tracing::warn!(host, "refusing an HTTP request whose host is not in --host-whitelist");
        Some(super::http::refusal(StatusCode::MISDIRECTED_REQUEST, misdirected(&host)))
    }

    /// Refuses a web page whose origin is not allowed. Web sockets need this check, because browsers ignore CORS headers
    /// for them.
    pub(super) fn refuse_origin(&self, request: &HeaderMap) -> Option<Response<Body>> {
        let is_refused = request.contains_key(header::ORIGIN) && self.cors(request).is_empty();
        let text = "this origin is not allowed; add it to --cors\n";
        is_refused.then(|| super::http::refusal(StatusCode::FORBIDDEN, text.to_owned()))
    }

    /// Whether the request may act with its cookies. A browser also adds them to the web sockets of foreign pages, so
    /// the wildcard is not enough.
    pub(super) fn trusts_cookies<B>(&self, request: &Request<B>) -> bool {
        let Some(origin) = request.headers().get(header::ORIGIN) else { return true };
        let host = request.headers().get(header::HOST);
        let is_plain = request.extensions().get::<detcd_transport::Secured>().is_none();
        let is_own = |page: Uri| {
            (is_plain || page.scheme_str() == Some("https"))
                && page.authority().zip(host).is_some_and(|(page, host)| host == page.as_str())
        };
        self.origins.iter().any(|it| it == origin)
            || Uri::try_from(origin.as_bytes()).is_ok_and(is_own)
    }

    /// Returns the CORS headers for the response, or no headers if the request's origin is not allowed.
    pub(super) fn cors(&self, request: &HeaderMap) -> HeaderMap {
        let origin = request.get(header::ORIGIN);
        let allowed = if allows(&self.origins, ALL) {
            Some(HeaderValue::from_static(ALL))
        } else {
            let is_allowed = |origin: &&HeaderValue| {
                origin.to_str().is_ok_and(|origin| allows(&self.origins, origin))
            };
            origin.filter(is_allowed).cloned()
        };
        let Some(allowed) = allowed else { return HeaderMap::new() };
        let methods = HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE");
        let headers = HeaderValue::from_static("accept, content-type, authorization");
        HeaderMap::from_iter([
            (header::ACCESS_CONTROL_ALLOW_METHODS, methods),
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, allowed),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, headers),
        ])
    }
}

/// Whether `item` is in the list. An empty list and the wildcard allow everything.
fn allows(allowed: &[String], item: &str) -> bool {
    allowed.is_empty() || allowed.iter().any(|allowed| allowed == ALL || allowed == item)
}

/// The host name that the client uses, without its port.
fn host(headers: &HeaderMap, uri: &Uri) -> String {
    let header = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let host = uri.authority().map(uri::Authority::as_str).or(header).unwrap_or_default();
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
        _ => host,
    };
    name.trim_start_matches('[').trim_end_matches(']').to_owned()
}

/// etcd's error text for a host name that is not in the whitelist.
fn misdirected(host: &str) -> String {
    format!(
        "
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist {host:?}

This requirement has been added to help prevent \"DNS Rebinding\" attacks (CVE-2018-5702).

"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(items: &[&str]) -> Vec<String> {
        items.iter().map(|item| (*item).to_owned()).collect()
    }

    #[test]
    fn only_listed_host_names_are_served() {
        let status = |allowed: &[&str], host: &str| {
            let request = Request::builder().header(header::HOST, host).body(()).unwrap();
            let checked = CorsPolicy::new(&[], &list(allowed)).refuse_host(&request);
            checked.map_or(200, |refusal| refusal.status().as_u16())
        };
        for (allowed, host, expected) in [
            (&["*"][..], "a.example", 200),
            (&[], "a.example", 200),
            (&["a.example"], "a.example", 200),
            (&["a.example"], "a.example:2379", 200),
            (&["127.0.0.1", "::1"], "[::1]:2379", 200),
            (&["a.example"], "b.example", 421),
            (&["a.example"], "a.example.b.example", 421),
            (&["a.example"], "", 421),
        ] {
            assert_eq!(status(allowed, host), expected, "{allowed:?} {host}");
        }
    }

    #[test]
    fn responses_name_the_origins_that_may_read_them() {
        let allowed = |origins: &[&str], origin: Option<&'static str>| {
            let origin = origin.map(|it| (header::ORIGIN, HeaderValue::from_static(it)));
            let headers = CorsPolicy::new(&list(origins), &[]).cors(&origin.into_iter().collect());
            headers.get(header::ACCESS_CONTROL_ALLOW_ORIGIN).cloned()
        };
        let page = "http://a.example:80";
        assert_eq!(allowed(&["*"], None).unwrap(), "*");
        assert_eq!(allowed(&[], Some(page)).unwrap(), "*");
        assert_eq!(allowed(&[page], Some(page)).unwrap(), page);
        assert_eq!(allowed(&[page], Some("http://b.example:80")), None);
        assert_eq!(allowed(&[page], None), None);
    }
}
