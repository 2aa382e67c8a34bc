//! Tests settings from the environment and from a configuration file, as systemd units and packages use them.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Command, Stdio};

use super::daemon::{PATIENCE, Scratch, free_port};
use super::{BINARY, http};
use launcher::Process;

/// Starts the command like systemd starts a service of type `notify`, and waits until it is ready.
fn start_service(command: &mut Command, folder: &Path) -> Process {
    let socket = folder.join("notify");
    let notifications = UnixDatagram::bind(&socket).unwrap();
    notifications.set_read_timeout(Some(PATIENCE)).unwrap();
    let command = command.current_dir(folder).env("NOTIFY_SOCKET", &socket).stderr(Stdio::null());
    let running = Process::spawn(command).unwrap();
    let mut message = [0; 100];
    let length = notifications.recv(&mut message).expect("the service becomes ready");
    assert_eq!(message[..length].trim_ascii(), b"READY=1");
    running
}

#[test]
fn a_service_configured_by_variables_becomes_ready_and_uses_etcd_data_dir() {
    // A systemd service that is configured only through `ETCD_*` variables starts and reports readiness (S62, S63).
    let scratch = Scratch::new();
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let (client, peer, pages) = (url(free_port()), url(free_port()), free_port());
    let variables = [
        ("ETCD_NAME", "infra1"),
        ("ETCD_DATA_DIR", "data"),
        ("ETCD_LISTEN_CLIENT_URLS", &client),
        ("ETCD_ADVERTISE_CLIENT_URLS", &client),
        ("ETCD_LISTEN_PEER_URLS", &peer),
        ("ETCD_INITIAL_ADVERTISE_PEER_URLS", &peer),
        ("ETCD_LISTEN_METRICS_URLS", &url(pages)),
    ];
    let _running = start_service(Command::new(BINARY).envs(variables), scratch.path());
    assert!(scratch.path().join("data/member").is_dir());

    // The metrics URL also serves health checks (F90, H12).
    let response = http::get(pages, "/readyz");
    assert!(
        response.starts_with("HTTP/1.1 200 OK\r\n") && response.ends_with("ok\n"),
        "{response}"
    );
}

#[test]
fn a_configuration_file_replaces_flags_and_variables() {
    // The flag, the variable and the file each name a different data directory. Only the file's is used.
    // The file also contains obsolete keys (S95), and its path is relative (S98).
    let scratch = Scratch::new();
    fs::create_dir(scratch.path().join("conf.d")).unwrap();
    let file = format!(
        "name: etcd-node1\ndata-dir: here\nlisten-client-urls: http://127.0.0.1:{}\n\
         advertise-client-urls: http://127.0.0.1:2379\nlisten-peer-urls: http://127.0.0.1:{}\n\
         initial-advertise-peer-urls: http://127.0.0.1:2380\n\
         initial-cluster: etcd-node1=http://127.0.0.1:2380\ninitial-cluster-state: 'new'\n\
         initial-cluster-token: 'etcd-cluster'\ndebug: false\nlog-package-levels:\nlog-output: default\n",
        free_port(),
        free_port(),
    );
    fs::write(scratch.path().join("conf.d/etcd.yaml"), file).unwrap();
    let mut command = Command::new(BINARY);
    command.args(["--config-file", "conf.d/etcd.yaml", "--data-dir=elsewhere"]);
    command.env("ETCD_DATA_DIR", "nowhere");
    let _running = start_service(&mut command, scratch.path());
    assert!(scratch.path().join("here/member").is_dir());
    assert!(!scratch.path().join("elsewhere").exists() && !scratch.path().join("nowhere").exists());
}
