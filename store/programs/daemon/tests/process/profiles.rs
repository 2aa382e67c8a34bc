//! Tests the pages below `/debug/pprof/` (H10). A separate test, `profiles.t`, reads a profile with `go tool pprof`.

use super::connections::{logged, started};
use super::daemon::{eventually, free_port};
use super::http::{get, send};

const READY: &str = "ready to serve client requests";

#[tokio::test]
async fn only_client_urls_serve_profiles_and_only_if_enabled() {
    for (flag, is_enabled) in
        [("--log-level=info", false), ("--log-level=debug", true), ("--enable-pprof", true)]
    {
        let metrics = free_port();
        let urls = format!("--listen-metrics-urls=http://127.0.0.1:{metrics}");
        let member = started(&[flag, "--discovery-password=secret", &urls]);
        logged(&member, READY, 1).await;
        let answer = get(member.client_port, "/debug/pprof/cmdline");
        assert_eq!(answer.contains(&format!("\0{flag}\0")), is_enabled, "{answer}");
        assert!(!answer.contains("secret"), "{answer}");
        assert!(get(metrics, "/debug/pprof/cmdline").contains("404 page not found"));
        assert!(get(member.client_port, "/debug/pprof/none").contains("404 page not found"));
        assert!(get(member.client_port, "/version").contains("200 OK"));
    }
}

#[tokio::test]
async fn only_one_profile_runs_and_a_disconnect_cancels_it() {
    let member = started(&["--enable-pprof"]);
    logged(&member, READY, 1).await;
    let port = member.client_port;
    let profile = |seconds: &str| get(port, &format!("/debug/pprof/profile?seconds={seconds}"));
    for seconds in ["", "0", "-1", "1.5", "601", "99999999999999999999"] {
        assert!(profile(seconds).contains("400 Bad Request"), "{seconds}");
    }
    let first = send(port, "GET /debug/pprof/profile?seconds=600", "", &[]);
    logged(&member, "recording a CPU profile", 1).await;
    assert!(profile("1").contains("409 Conflict"));
    drop(first);
    eventually("the next profile", async || profile("1").contains("200 OK").then_some(())).await;
}
