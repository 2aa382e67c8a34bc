//! `get --tree`, `diff`, `export` and `import`.

use std::process::Command;

use crate::fixture::Fixture;
use crate::member;
use crate::relay::Relay;

fn numbered(count: usize) -> String {
    (0..count).map(|number| format!("/n/{number:03}: v\n")).collect()
}

const PATIENT: [&str; 2] = ["--command-timeout=60s", "--dial-timeout=60s"];

fn process(store: &Fixture, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_detcdctl"));
    command.args(["--endpoints", &store.endpoint]).args(PATIENT).args(line.split(' '));
    command
}

/// Runs a command, and lets another client run `other` when the first output appears. Returns the output and the error.
async fn disturbed(store: &Fixture, line: &[&str], other: &str) -> (String, String) {
    let mut printed = String::new();
    let mut say = |text: &[u8]| {
        if printed.is_empty() {
            assert!(process(store, other).output().unwrap().status.success());
        }
        printed += str::from_utf8(text).unwrap();
    };
    let failure = member::ctl(&store.endpoint, &[line, &PATIENT].concat(), &mut say).await.err();
    (printed, failure.and_then(|failure| failure.text).unwrap_or_default())
}

#[tokio::test]
async fn keys_form_a_tree() {
    let store = Fixture::start().await;
    store.run_all(&["put /a 1", "put /a/ 2", "put /a/b/c 3", "put /a/d \x1b", "put z 5"]).await;
    let tree = [
        "/",
        "├── a = 1",
        "└── a/ = 2",
        "    ├── b/",
        "    │   └── c = 3",
        r#"    └── d = "\x1b""#,
        "z = 5",
        "5 keys\n",
    ];
    assert_eq!(store.run("get --tree").await, tree.join("\n"));
    assert_eq!(
        store.run("get / --tree --keys-only --limit 1").await,
        "/\n└── a\n1 key; --limit hides more\n"
    );
    store.run(&format!("put {} v", "/".repeat(100_000))).await;
    assert_eq!(store.run("get // --tree").await.lines().count(), 66);
    store.fails("get --tree --sort-by value", 128, "--sort-by").await;
}

#[tokio::test]
async fn revisions_and_prefixes_are_compared() {
    let store = Fixture::start().await;
    store
        .run_all(&[
            "put a/1 x",
            "put a/2 x",
            "put a/3 x",
            "del a/1",
            "put a/2 y",
            "put a/3 x",
            "put a/4 z",
            "put b/3 x",
        ])
        .await;
    let changes = "- a/1\n    - x\n~ a/2\n    - x\n    + y\n+ a/4\n    + z\n";
    let summary = "1 added, 1 changed, 1 deleted (from revision 4 to 9)\n";
    assert_eq!(store.run("diff a/ --from-rev 4").await, [changes, summary].concat());
    let json = store.run("diff --from-rev 5 --to-rev 7 -w json").await;
    assert_eq!(json.trim(), r#"{"change":"changed","key":"a/2","new":"y","old":"x"}"#);
    store
        .fails("diff a/ --to-prefix b/ --keys-only --exit-code", 10, "- b/2\n- b/4\n0 added")
        .await;
    store.fails("diff a/", 128, "needs a second side").await;
    store.run("compact 6").await;
    store.fails("diff --from-rev 4", 1, "cannot read revision 4").await;
}

#[tokio::test]
async fn an_export_reproduces_the_keys_in_another_cluster() {
    let (from, to) = tokio::join!(Fixture::start(), Fixture::start_other());
    let yaml = numbered(130) + "/text: |\n  a\n\n  b\n!!binary /w==: !!binary /gA=\n";
    from.run(&format!("import {}", from.file("in", &yaml))).await;
    assert_eq!(from.run("get /text").await, "/text\na\n\nb\n\n");
    let relay = Relay::to(&from.endpoint).await;
    relay.lose_answer_with("/n/011");
    assert_eq!(member::output(&relay.address, &["export"]).await.unwrap(), yaml);
    assert!(relay.has_lost_answer());
    let diff = format!("diff --to-endpoints {} --exit-code", to.endpoint);
    from.fails(&diff, 10, "132 deleted").await;
    to.run(&format!("import {}", to.file("in", &from.run("export --format jsonl").await))).await;
    to.enable_auth().await;
    from.fails(&format!("{diff} --user root:p"), 1, "user name is empty").await;
    from.run(&format!("{diff} --to-user root:p")).await;
}

#[tokio::test]
async fn an_import_makes_the_changes_of_its_dry_run() {
    let store = Fixture::start().await;
    let granted = store.run("lease grant 9999").await;
    let lease = granted.split(' ').nth(1).unwrap();
    store.run(&format!("put /a/lock held --lease {lease}")).await;
    store.run_all(&["put /a/gone x", "put /a/port 1", "put /a/same x", "put /b x"]).await;
    let yaml = "/a/new: x\n/a/port: \"2\"\n/a/same: x\n";
    let import = format!("import {} /a/ --prune", store.file("in", yaml));
    let changes = "+ /a/new\n    + x\n~ /a/port\n    - 1\n    + 2\n- /a/gone\n    - x\n1 added";
    store.fails(&format!("{import} --dry-run --exit-code"), 10, changes).await;
    assert_eq!(
        store.run(&import).await,
        "+ /a/new\n~ /a/port\n- /a/gone\n1 added, 1 changed, 1 deleted\n"
    );
    store.run(&format!("{import} --exit-code")).await;
    store.fails("get k --rev 8", 1, "future revision").await;
    store.run(&format!("import {}", store.file("in", "/a/lock: next"))).await;
    assert_eq!(store.run("export").await, format!("{yaml}/b: x\n"));
    assert_eq!(store.run("export /a/l --leased --rev 7").await, "/a/lock: held\n");
}

#[tokio::test]
async fn a_refused_import_changes_nothing() {
    let store = Fixture::start().await;
    store.run_all(&["role add reader", "role grant-permission reader read /b"]).await;
    store.enable_auth().await;
    store.run("user grant-role app reader --user root:p").await;
    let large = format!("/app/a: x\n/app/b: {}", "v".repeat(1_600_000));
    for (text, flags, code, part) in [
        ("/app/a: x\n/app/b: 'x", "/app/", 3, "invalid YAML"),
        ("/app/a: x\n/b: x", "/app/", 3, "outside the prefix"),
        ("/app/a: x", "--prune", 128, "needs a prefix"),
        // The leading space gives an empty argument.
        ("/app/a: x", " --prune", 128, "not empty"),
        ("/c: x", "/", 1, "cannot read /c (etcdserver: permission"),
        (&numbered(129), "--max-txn-ops 129", 1, "lower --max-txn-ops"),
        ("", "/app/ --prune", 3, "would delete everything"),
        ("/app/a: x\n/b: x", "--max-txn-ops 1", 1, "cannot write /b (etcdserver: permission"),
        (&large, "/app/", 1, "cannot write /app/b (etcdserver: request is too large"),
    ] {
        store
            .fails(&format!("import {} {flags} --user app:p", store.file("in", text)), code, part)
            .await;
    }
    assert_eq!(process(&store, "import - --user app").output().unwrap().status.code(), Some(128));
    assert_eq!(store.run("export --user root:p").await, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn import_stops_at_a_concurrent_write_and_diff_ignores_it() {
    let store = Fixture::start().await;
    let import = ["import", &store.file("in", &numbered(30)), "--max-txn-ops=20"];
    let (_, text) = disturbed(&store, &import, "put /n/025 theirs").await;
    assert!(text.contains("stopped after 20 of 30 changes, because another client"), "{text}");
    assert_eq!(store.run("export /n/02").await, "/n/025: theirs\n");
    let (text, _) = disturbed(&store, &["diff", "--from-rev=1"], "put /n/999 theirs").await;
    assert!(text.contains("\n21 added"), "{text}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn import_rejects_the_file_of_a_failed_export() {
    let store = Fixture::start().await;
    let yaml = format!("/n/: {}\n{}", "v".repeat(70_000), numbered(20));
    store.run_all(&[&format!("import {}", store.file("in", &yaml)), "put other v"]).await;
    let (partial, error) = disturbed(&store, &["export", "--rev=2"], "compact 3").await;
    assert!(partial.starts_with("/n/: v") && error.contains("incomplete"), "{error}");
    let import = format!("import {} /n/ --prune", store.file("in", &partial));
    store.fails(&import, 3, "export again").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_closed_pipe_changes_neither_writes_nor_exit_codes() {
    let store = Fixture::start().await;
    let import = format!("import {} --max-txn-ops 1", store.file("in", &numbered(3)));
    for (line, code) in
        [(&*import, 0), ("diff --from-rev 1 --exit-code", 10), ("doctor --strict", 1)]
    {
        let (_, writer) = std::io::pipe().unwrap();
        assert_eq!(
            process(&store, line).stdout(writer).status().unwrap().code(),
            Some(code),
            "{line}"
        );
    }
    assert_eq!(store.run("export").await, numbered(3));
}
