//! Test suites that start their own `etcd`, expect a port, or call `etcdctl`.

use std::fs::{self, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use tokio::net::TcpSocket;

use crate::folder::{Folder, ONCE, PRELUDE};

/// `start NAME PORT FLAG...` starts a server as many suites do, and waits for its log line.
const START: &str = r#"start() {
    url=http://127.0.0.1:$2; : >$1.log
    etcd --name $1 --listen-client-urls=$url -advertise-client-urls $url --unsafe-no-fsync "${@:3}" 2>$1.log &
    until grep -q 'ready to serve client requests' $1.log; do kill -0 $! || { cat $1.log; exit 9; }; sleep 0.02; done
}
has_key() { post kv/range '{"key":"YQ=="}' | grep '"count":"1"'; }
"#;

/// The sockets stay bound without listening, so the kernel gives their ports to no other test.
fn free_ports<const N: usize>() -> [u16; N] {
    [(); N].map(|()| {
        let socket = Box::leak(Box::new(TcpSocket::new_v4().unwrap()));
        socket.set_reuseaddr(true).unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        socket.local_addr().unwrap().port()
    })
}

#[test]
fn a_server_keeps_its_data_as_long_as_its_directory() {
    let [port] = free_ports();
    let program = format!(
        "{START} set -e; start a {port}; put; kill $!; wait $!; put && exit 1
        start a {port}; has_key; kill $!; wait $!
        rm -r a.etcd; start a {port}; ! has_key"
    );
    Folder::with_script("").run(&format!("{ONCE} --traffic"), &program, 0, "1 passed");
}

#[test]
fn a_configuration_file_replaces_the_flags() {
    let [ignored, port] = free_ports();
    let folder = Folder::with_script("");
    let file =
        format!("data-dir: 'here'\nlisten-client-urls: [\"http://127.0.0.1:{port}\"]\ncors:");
    fs::write(folder.path().join("a.yaml"), file).unwrap();
    let program =
        format!("{START} start a {ignored} --config-file a.yaml; url=:{port}; put && test -d here");
    folder.run(ONCE, &program, 0, "1 passed");
}

#[test]
fn a_restart_does_not_excuse_a_lost_watch() {
    let [port] = free_ports();
    let program = format!(
        r#"{START} start a {port}; send watch '{{"create_request":{{"key":"YQ=="}}}}'; grep -m1 compact_revision <&3
        kill $!; wait $!; start a {port}"#
    );
    let folder = Folder::with_script("duration 60m\nafter first watch cancel-watches");
    folder.run(ONCE, &program, 2, "exited before it recovered: lost-watch");
}

#[test]
fn the_stand_in_can_be_switched_off() {
    let program = "put && test ! -e $TMPDIR/bin/etcd";
    Folder::with_script("").run(&format!("{ONCE} --no-stand-in"), program, 0, "1 passed");
}

#[test]
fn the_faults_and_the_checks_cover_every_server() {
    let [one, other] = free_ports();
    let folder = Folder::with_script("on second put lose-reply\nalways count b <= 0");
    let both = format!("{START} set -e; start a {one}; put; start b {other}; put; put && exit 1;");
    folder.run(ONCE, &format!("{both} has_key"), 0, "1 passed");
    let program = format!(r#"{both} post kv/put '{{"key":"Yg=="}}'; sleep 600"#);
    folder.run(ONCE, &program, 1, "`count b <= 0` does not hold");
}

#[test]
fn founders_form_one_cluster() {
    let [one, two, three] = free_ports();
    let program = format!(
        "{START} set -e; export ETCD_INITIAL_CLUSTER=x=http://h:1,y=http://h:2,z=http://h:3
        start x {one}; first=$!; start y {two}; until put; do sleep 0.1; done
        kill -9 $first; start z {three}; until has_key; do sleep 0.1; done"
    );
    Folder::with_script("").run(ONCE, &program, 0, "1 passed");
}

#[test]
fn a_member_joins_restarts_and_leaves() {
    for scheme in ["http", "https"] {
        let [one, two] = free_ports();
        let (x, y) = (format!("{scheme}://127.0.0.1:1"), format!("{scheme}://127.0.0.1:2"));
        let program = format!(
            r#"{START} set -e; start x {one} --initial-advertise-peer-urls {x}; put; first=$url
            join() {{ start y {two} --initial-cluster-state existing --initial-cluster x={x},y=$1; }}
            (join {y}) && exit 1; grep 'member count is unequal' y.log
            id=$(post cluster/member/add '{{"peerURLs":["{y}"],"isLearner":true}}' | grep -oP '"member":."ID":\K"\d+"')
            join {y}; until (url=$first; post cluster/member/promote "{{\"ID\":$id}}" | grep '200 OK'); do sleep 0.1; done
            until has_key; do sleep 0.1; done
            kill $!; wait $!; join {y}; until put; do sleep 0.1; done
            url=$first; until ! kill -0 $!; do post cluster/member/remove "{{\"ID\":$id}}"; sleep 0.1; done
            until put; do sleep 0.1; done"#
        );
        Folder::with_script("").run(ONCE, &program, 0, "1 passed");
    }
}

#[test]
fn a_member_joins_while_a_fault_keeps_the_cluster_down() {
    let ([one, two], x, y) = (free_ports(), "http://127.0.0.1:1", "http://127.0.0.1:2");
    let program = format!(
        r#"{START} set -e; start x {one} --initial-advertise-peer-urls {x}; put
        post cluster/member/add '{{"peerURLs":["{y}"],"isLearner":true}}' | grep '200 OK'; put || true
        start y {two} --initial-cluster-state existing --initial-cluster x={x},y={y}"#
    );
    Folder::with_script("after second put kill 1 for 500ms").run(ONCE, &program, 0, "1 passed");
}

#[test]
fn an_invariant_is_checked_on_each_cluster_of_the_suite() {
    let [port] = free_ports();
    let folder = Folder::with_script("").with_option("--check", "bash check");
    fs::write(folder.path().join("check"), format!("{PRELUDE}{START} echo >>checks; has_key"))
        .unwrap();
    let run = |last_call, code, wanted| {
        // Both clusters have the same port, and only the second one still runs at the end.
        let program = format!(
            "{START} rm -rf checks *.etcd; start a {port}; put; kill $!; wait $!; start b {port}; {last_call}"
        );
        folder.run(ONCE, &program, code, wanted);
        assert_eq!(folder.read("checks"), "\n\n");
    };
    run("put", 0, "1 passed");
    run("! has_key", 1, "It ran on cluster 2 of those");
}

#[test]
fn a_server_that_cannot_start_says_why() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let (taken, [free]) = (taken.local_addr().unwrap().port(), free_ports());
    for (arguments, reason) in [
        (format!("{taken}"), "cannot listen on 127.0.0.1"),
        (format!("{free} --max-txn-ops many"), "--max-txn-ops: invalid digit"),
        (format!("{free} --config-file a.yaml"), "--config-file a.yaml: No such file"),
        (
            format!("{free} --initial-cluster-state existing"),
            "no other member of --initial-cluster runs",
        ),
        (format!("{free} --initial-cluster b=http://h:1"), "lacks the name \"a\""),
    ] {
        Folder::with_script("").run(ONCE, &format!("{START} start a {arguments}"), 1, reason);
    }
}

#[test]
fn the_cluster_can_have_a_fixed_port() {
    let (folder, [port]) = (Folder::with_script(""), free_ports());
    let flags = format!("--seeds 0..3 --faults none --port {port}");
    folder.run(&flags, &format!("url=:{port}; put"), 0, "3 passed");
    folder.run(&format!("{flags} --jobs 2"), "put", 4, "remove --jobs");
    let _taken = TcpListener::bind(("127.0.0.1", port)).unwrap();
    folder.run(&flags, "put", 3, "stop the program that uses it");
}

#[test]
fn a_flag_of_etcdctl_hides_its_variable() {
    let folder = Folder::with_script("");
    let etcdctl = folder.path().join("etcdctl");
    fs::write(&etcdctl, "#!/bin/sh\necho \"[${ETCDCTL_ENDPOINTS:+set}]\" \"$@\"").unwrap();
    fs::set_permissions(&etcdctl, Permissions::from_mode(0o700)).unwrap();
    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new(crate::PROGRAM);
    command.env("PATH", path).args(["run", "--verbose", "--seeds=0", "--", "sh", "-c"]);
    command.arg("etcdctl get 'a  b'; etcdctl --endpoints x get; etcdctl get --endpoints=x");
    folder.expect(&mut command, 2, "[set] get a  b\n[] --endpoints x get\n[] get --endpoints=x\n");
}
