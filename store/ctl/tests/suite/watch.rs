//! `watch` (C18) against a member that restarts.

use std::fs;
use std::path::Path;
use std::time::Duration;

use detcd_node::runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;

use crate::member;

/// Repeats `act` until the file contains the text.
async fn until_written(file: &Path, text: &str, mut act: impl AsyncFnMut()) {
    for _ in 0..600 {
        if fs::read_to_string(file).is_ok_and(|written| written.contains(text)) {
            return;
        }
        act().await;
        TokioRuntime::sleep(Duration::from_millis(100)).await;
    }
    panic!("{text:?} was never written");
}

#[tokio::test]
async fn a_watch_resumes_after_a_restart_and_runs_a_command_for_each_event() {
    let directory = member::directory("watch");
    let port = member::Port::any();
    let node = member::start_at(&directory, &port.url()).await;
    let endpoint = node.client_addresses()[0].clone();
    let file = directory.join("events");
    let command = format!("echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_KEY >> {}", file.display());
    let line = ["watch", "k", "--prefix", "--", "sh", "-c", &command];
    let mut say = |_: &[u8]| ();
    let watching = member::ctl(&endpoint, &line, &mut say);
    let working = async {
        let put = async |key| member::ctl(&endpoint, &["put", key, "v"], &mut |_| ()).await;
        // Repeat the put until the watch reports it, because the watch may not be established yet.
        until_written(&file, "\"PUT\" \"k1\"\n", async || put("k1").await.unwrap()).await;
        let node = member::restart(node, &directory, &port).await;
        while put("k2").await.is_err() {}
        until_written(&file, "\"PUT\" \"k2\"\n", async || ()).await;
        detcd_embed::stop(node).await;
    };
    tokio::select! {
        ended = watching => panic!("the watch ended: {ended:?}"),
        () = working => {}
    }
    // The removal can fail, because a command that the watch started may still be writing its file.
    let _ = fs::remove_dir_all(directory);
}
