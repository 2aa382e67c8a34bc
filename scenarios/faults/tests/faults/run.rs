//! The command `run`, with programs in Bash.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use crate::folder::{Folder, ONCE};

#[test]
fn a_failure_is_shrunk_replayed_and_reported() {
    let folder = Folder::with_script(
        "\u{feff}duration 60m\r\n\r\non first put pause program for 10ms\r\non second put lose-reply\r\nat 50m kill 1\r\n",
    );
    let text =
        folder.run("--script script --seeds 3..9", "echo '<b>'; put && put", 1, "3 of 3 replays");
    assert_eq!(
        folder.read("out/faults-3-shrunk.txt"),
        "members 1\nduration 3600s\non second put lose-reply\n"
    );
    let page = folder.read("out/faults-3.html");
    assert!(
        page.contains("timed out, but applied: revision 3") && page.contains("<code>&lt;b&gt;")
    );
    assert!(folder.read("out/junit.xml").contains("<failure message=\"the command failed"));
    let replay = text.split_once("\nreplay: ").unwrap().1.split_once("\n3 of 3").unwrap().0;
    folder.expect(Command::new("sh").args(["-c", replay]), 1, "seed 3: VIOLATION");
}

#[test]
fn verdicts_have_their_exit_codes() {
    let folder =
        Folder::with_script("duration 60m\non second put lose-reply\neventually key a exists");
    for (flags, program, code, wanted) in [
        (ONCE, "put; put || put", 0, "1 passed"),
        (&format!("{ONCE} --ignore exit-status"), "put; put", 0, "1 passed"),
        (ONCE, "true", 1, "`key a exists` does not hold at the end"),
        (ONCE, "put", 2, "its trigger did not fire"),
        ("--seeds 0", "true", 2, "the command made no call"),
        ("--seeds 0 --faults none --service --duration 100ms", "put; sleep 600", 0, "1 passed"),
        (
            "--seeds 0..3 --faults none --keep-going",
            "[ $DETCD_FAULTS_SEED = 1 ] || put",
            2,
            "2 passed",
        ),
    ] {
        folder.run(flags, program, code, wanted);
    }
}

#[test]
fn a_step_of_the_control_api_must_have_an_effect() {
    let arm = r#"exec 4<>"/dev/tcp/127.0.0.1/${DETCD_FAULTS_URL##*:}"
        printf 'POST /v1/faults HTTP/1.0\r\nHost: localhost\r\nContent-Length: 35\r\n\r\n' >&4
        printf '{"step":"on second put lose-reply"}' >&4; cat <&4;"#;
    let (folder, once) = (Folder::with_script(""), "--faults none --seeds 0");
    folder.run(once, &format!("{arm} put"), 2, "`on second put lose-reply` had no effect");
    folder.run(once, &format!("{arm} put && ! put"), 0, "1 passed");
}

#[test]
fn a_paused_program_gets_a_signal_to_continue() {
    let program = "trap 'exit 0' CONT; put; for _ in {1..600}; do sleep 0.1; done; exit 1";
    Folder::with_script("on first put pause program for 10ms").run(ONCE, program, 0, "1 passed");
}

#[test]
fn the_certificates_work_with_openssl() {
    let program = r#"printf 'POST /v3/kv/put HTTP/1.0\r\nContent-Length: 14\r\n\r\n{"key":"YQ=="}' |
        openssl s_client -quiet -connect ${ETCD_ENDPOINTS#https://} -CAfile $ETCD_CACERT -x509_strict \
        -verify_return_error -verify_ip 127.0.0.1 ${ETCD_CERT:+-cert $ETCD_CERT -key $ETCD_KEY} | grep '200 OK'"#;
    let (folder, once) = (Folder::with_script(""), "--script script --seeds 0 --replays 0");
    folder.run(&format!("{once} --tls"), program, 0, "1 passed");
    let mutual = format!("{once} --client-cert-auth");
    folder.run(&mutual, program, 0, "1 passed");
    folder.run(&mutual, &format!("unset ETCD_CERT; {program}"), 1, "exit-status");
}

#[test]
fn invalid_input_runs_nothing() {
    for (script, flags, error) in [
        (
            &b"at 1s..11s heal\nmembers 2"[..],
            "",
            "line 1: this step is later than the duration of 10s; raise `duration`\nline 2",
        ),
        (b"on first watch lose-reply", "", "a watch is a stream"),
        (b"at 1s kill learner", "", "only the simulator"),
        (b"\xff\xfea\0t\0", "", "save the file as UTF-8"),
        (b"", "--seeds 5..5", "write a seed"),
        (b"", "--ignore lost-keys", "did you mean `lost-key`?"),
    ] {
        let folder = Folder::with_script(script);
        folder.run(&format!("--script script {flags}"), "touch out", 4, error);
        assert!(!folder.path().join("out").exists());
    }
}

#[test]
fn no_process_or_file_outlives_a_run() {
    let spawn = "trap '' TERM; touch $TMPDIR/file; setsid sleep 600 & a=$!; env -i sleep 600 & echo $$ $a $! >pids;";
    for (flags, end, code, wanted) in [
        ("", "exit 7", 1, "exit status: 7"),
        ("", "kill -INT $PPID; wait", 2, ""),
        ("--duration 100ms --recovery 100ms --timeout 5s", "put; wait", 1, "did not end within"),
    ] {
        let folder = Folder::with_script("");
        folder.run(
            &format!("--script script --replays 0 {flags}"),
            &format!("{spawn} {end}"),
            code,
            wanted,
        );
        for pid in folder.read("pids").split_whitespace() {
            // A zombie has no command line.
            let is_gone = |_| {
                sleep(Duration::from_millis(20));
                fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default().is_empty()
            };
            assert!((0..3_000).any(is_gone), "process {pid} survived `{end}`");
        }
    }
}
