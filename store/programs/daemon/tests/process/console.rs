//! Tests how the console's files are served. `store/member/console/tests` tests the page in a browser.

use super::connections::serving;
use super::http::{answer, get};

#[tokio::test]
async fn the_console_is_off_by_default() {
    let (member, _) = serving(&[]).await;
    for path in ["/console", "/console/", "/console/members"] {
        let page = get(member.client_port, path);
        assert!(page.starts_with("HTTP/1.1 404") && page.contains("--enable-console"), "{page}");
    }
}

#[tokio::test]
async fn the_client_port_serves_the_console_and_no_other_files() {
    let (member, _) = serving(&["--enable-console", "--host-whitelist=member"]).await;
    for (request, headers, expected) in [
        ("GET /console", "", "location: console/\r\n"),
        ("GET /console/", "", "<title>detcd</title>"),
        ("GET /console/", "", "content-security-policy: default-src 'none';"),
        ("GET /console/main.js", "", "content-type: text/javascript"),
        ("GET /console/../tests/browser.js", "", "HTTP/1.1 404"),
        ("POST /console/", "", "HTTP/1.1 405"),
        ("GET /console/members", "host: other\r\n", "HTTP/1.1 421"),
    ] {
        let page = answer(member.client_port, request, headers, b"");
        assert!(page.contains(expected), "{request}: {page}");
    }
    assert!(get(member.peer_port, "/console/").starts_with("HTTP/1.1 404"));
}
