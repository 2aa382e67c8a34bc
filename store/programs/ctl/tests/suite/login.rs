//! Tests authentication in long-running commands, and with externally issued tokens (C1, C12, C18).

use std::sync::{Arc, Mutex};
use std::time::Duration;

use detcd_node::runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;

use crate::fixture::Fixture;
use crate::member;

const ROOT: &str = "--user=root:p";

async fn run(endpoint: &str, line: &[&str]) {
    member::ctl(endpoint, line, &mut |_| ()).await.unwrap();
}

/// Authentication is switched on while the watch runs. The watch began without a token, and resumes with one.
#[tokio::test]
async fn a_watch_keeps_its_user_when_authentication_is_switched_on() {
    let store = Fixture::start().await;
    let endpoint = store.endpoint.clone();
    run(&endpoint, &["user", "add", "root:p"]).await;
    let printed = Arc::new(Mutex::new(String::new()));
    let until = async |text: &str| {
        while !printed.lock().unwrap().contains(text) {
            let value = format!("{text}!");
            run(&endpoint, &["put", "k", &value, ROOT]).await;
            TokioRuntime::sleep(Duration::from_millis(20)).await;
        }
    };
    let mut say = |text: &[u8]| *printed.lock().unwrap() += str::from_utf8(text).unwrap();
    let watching = member::ctl(&endpoint, &["watch", "k", ROOT], &mut say);
    let working = async {
        until("before").await;
        run(&endpoint, &["auth", "enable"]).await;
        let _store = store.restarted().await;
        until("after").await;
    };
    tokio::select! {
        ended = watching => panic!("the watch ended: {ended:?}"),
        () = working => {}
    }
}

#[tokio::test]
async fn a_given_token_replaces_user_and_password() {
    let store = Fixture::start().await;
    store.run_all(&["user add root:p", "auth enable"]).await;
    let refused = store.output(&["get", "k", "--auth-jwt-token=wrong", ROOT]).await.unwrap_err();
    assert_eq!(refused.text.as_deref(), Some("etcdserver: invalid auth token"));
    let refused = store.output(&["get", "k", "--auth-jwt-token=a\nb"]).await.unwrap_err();
    assert!(refused.text.unwrap().contains("invalid character"));
    store.output(&["get", "k", ROOT]).await.unwrap();
}
