//! Tests a real member with the unmodified Python clients `etcd3` (gRPC) and `etcd3gw` (JSON gateway).

use std::path::Path;

use clients::foreign::cluster;
use tokio::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn the_python_grpc_client_works() {
    assert_steps("etcd3_client.py", 6).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_python_gateway_client_works() {
    assert_steps("etcd3gw_client.py", 4).await;
}

/// Runs a script against a new member. The script prints one line per step.
async fn assert_steps(script: &str, expected: usize) {
    let (cluster, _) = cluster(1).await;
    let [member] = cluster.members.as_slice() else { panic!("one member was asked for") };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let output = Command::new(folder.join("target/python/bin/python"))
        .arg(folder.join("python").join(script))
        .args(["127.0.0.1", &member.client_port.to_string()])
        .output();
    let output = output.await.expect("`.ci/install` has installed the Python clients");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let steps = String::from_utf8_lossy(&output.stdout).lines().count();
    assert_eq!(steps, expected, "{}", String::from_utf8_lossy(&output.stdout));
}
