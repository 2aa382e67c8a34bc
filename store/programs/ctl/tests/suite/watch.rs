//! `watch` (C18) against a member that restarts.

use std::fs;
use std::path::Path;

use crate::fixture::{Fixture, until};
use crate::member;

/// Repeats `act` until the file contains the text.
async fn until_written(file: &Path, text: &str, mut act: impl AsyncFnMut()) {
    let is_written = async || {
        act().await;
        fs::read_to_string(file).is_ok_and(|written| written.contains(text))
    };
    until(text, is_written).await;
}

#[tokio::test]
async fn a_watch_resumes_after_a_restart_and_runs_a_command_for_each_event() {
    let store = Fixture::start().await;
    let endpoint = store.endpoint.clone();
    let file = store.folder.path().join("events");
    let command = format!("echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY >> {}", file.display());
    let line = ["watch", "k", "--prefix", "--", "sh", "-c", &command];
    let mut say = |_: &[u8]| ();
    let watching = member::ctl(&endpoint, &line, &mut say);
    let working = async {
        let put = async |key| member::ctl(&endpoint, &["put", key, "v"], &mut |_| ()).await;
        // Repeat the put until the watch reports it, because the watch may not be established yet.
        until_written(&file, "\"PUT\" \"k1\"\n", async || put("k1").await.unwrap()).await;
        let _store = store.restarted().await;
        while put("k2").await.is_err() {}
        until_written(&file, "\"PUT\" \"k2\"\n", async || ()).await;
    };
    tokio::select! {
        ended = watching => panic!("the watch ended: {ended:?}"),
        () = working => {}
    }
}
