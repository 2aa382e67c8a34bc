//! How detcdctl reads its command line, and what it refuses without asking a server.

use detcd_ctl::cli::{Cli, Command, Lease, Member};

use crate::member::{self, Port};

fn cli(line: &str) -> Cli {
    Cli::from_arguments(line.split(' ')).unwrap()
}

/// Covers the placement of flags (C1) and abbreviated commands (C4).
#[test]
fn a_command_has_several_spellings() {
    for (one, other) in [
        (
            "--endpoints=a:1,b:2 get / --keys-only=true --prefix=false",
            "get --keys-only / --endpoints a:1,b:2",
        ),
        (
            "--consistency s -w json --prefix get / --limit -1 -w fields",
            "get / --prefix --limit=-1 --consistency=s -w fields",
        ),
        ("check perf --prefix=f", "check perf --prefix f"),
        ("mem list", "member list"),
        ("compact 3", "compaction 3"),
        // These are unambiguous in etcdctl, which has neither `top` nor `doctor`.
        ("t", "txn"),
        ("do cancel", "downgrade cancel"),
    ] {
        assert_eq!(cli(one), cli(other));
    }
}

#[test]
fn lists_and_booleans_reach_their_fields() {
    assert_eq!(cli("--endpoints=a:1,b:2 get k").global.endpoints, ["a:1", "b:2"]);
    let add = cli("member add n --peer-urls=a,b --learner=true").command;
    assert!(
        matches!(add, Command::Member(Member::Add(it)) if it.peer_urls.len() == 2 && it.learner)
    );
    let keep = cli("lease keep-alive --once=false 1").command;
    assert!(matches!(keep, Command::Lease(Lease::KeepAlive(it)) if !it.once));
    // Here, `f` is a key prefix, not the short form of `false`.
    let mirror = cli("make-mirror --prefix=f a:1").command;
    assert!(matches!(mirror, Command::MakeMirror(it) if it.prefix == "f"));
}

/// Asserts the exit code and the whole message of each command. Nothing listens at the endpoint.
async fn assert_refused(code: u8, cases: &[(&str, &str)]) {
    let closed = Port::any();
    for (line, text) in cases {
        let words: Vec<&str> = line.split(' ').collect();
        let refused = member::output(&closed.url(), &words).await.unwrap_err();
        assert_eq!((refused.text.as_deref(), refused.code), (Some(*text), code), "{line}");
    }
}

#[tokio::test]
async fn misuse_is_refused_as_etcdctl_refuses_it() {
    let cases = [
        ("lock", "lock takes a lock name argument and an optional command to execute"),
        ("elect", "elect takes one election name argument and an optional proposal argument"),
        ("elect a", "no proposal argument but -l not set"),
        ("elect -l a b", "proposal given but -l is set"),
        ("downgrade validate", "TARGET_VERSION not provided"),
        (
            "make-mirror none:// --dest-prefix=a --no-dest-prefix",
            "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
        ),
    ];
    assert_refused(128, &cases).await;
}

#[tokio::test]
async fn unknown_commands_and_invalid_flag_values_are_reported() {
    let cases = [
        (
            "nonsense",
            "unknown command \"nonsense\" for \"detcdctl\"\nRun 'detcdctl --help' for usage.",
        ),
        ("ls /", r#"unknown command "ls" for "detcdctl"; use get --prefix --keys-only"#),
        (
            "get foo --rev=zz",
            r#"invalid argument "zz" for "--rev" flag: strconv.ParseInt: parsing "zz": invalid syntax"#,
        ),
        (
            "get foo --dial-timeout=zz",
            r#"invalid argument "zz" for "--dial-timeout" flag: time: invalid duration "zz""#,
        ),
        ("member add n --peer-urls=bad", "URL scheme must be http, https, unix, or unixs: bad"),
        (
            "member add n --peer-urls=http://a",
            r#"URL address does not have the form "host:port": http://a"#,
        ),
        ("member add n --peer-urls=http://a:1/b", "URL must not contain a path: http://a:1/b"),
    ];
    assert_refused(1, &cases).await;
}
