//! Help (C5), global flags (C12) and completion scripts (C50) of the program itself.

use std::process::Command;

fn stdout(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_detcdctl")).args(arguments).output().unwrap();
    assert!(output.status.success(), "{arguments:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn help_has_the_layout_of_etcdctl() {
    let all = stdout(&[]);
    assert_eq!(all, stdout(&["--help"]));
    for part in [
        "\nUsage:\n  detcdctl [command]\n\nKey-value commands\n  compaction  ",
        "\nUtility commands\n  check       ",
        "\nUse \"detcdctl [command] --help\" for more information about a command.\n\
         Use \"detcdctl options\" for a list of global command-line options",
    ] {
        assert!(all.contains(part), "{part}\n{all}");
    }
    let get = stdout(&["get", "--help"]);
    for part in [
        "\nUsage:\n  detcdctl get KEY [RANGE_END] [flags]\n\nFlags:\n      --consistency string   ",
        " (default \"l\")\n      --count-only           ",
        "\n  -h, --help                 help for get\n",
    ] {
        assert!(get.contains(part), "{part}\n{get}");
    }
    assert_eq!(stdout(&["help", "member", "list"]), stdout(&["member", "list", "-h"]));
    assert!(stdout(&["member"]).contains("\nAvailable Commands:\n  add         "));
}

/// The names, types and defaults are those of etcdctl 3.7.
#[test]
fn options_are_the_global_flags_of_etcdctl() {
    let options = stdout(&["options"]);
    let flags = options.lines().filter(|line| line.contains("--"));
    let names: Vec<&str> =
        flags.map(|line| line.trim_start().split("   ").next().unwrap().trim()).collect();
    let expected = [
        "--auth-jwt-token string",
        "--cacert string",
        "--cert string",
        "--command-timeout duration",
        "--debug",
        "--dial-timeout duration",
        "-d, --discovery-srv string",
        "--discovery-srv-name string",
        "--endpoints strings",
        "--hex",
        "--insecure-discovery",
        "--insecure-skip-tls-verify",
        "--insecure-transport",
        "--keepalive-time duration",
        "--keepalive-timeout duration",
        "--key string",
        "--max-recv-bytes int",
        "--max-request-bytes int",
        "--password string",
        "--user string",
        "-w, --write-out string",
    ];
    assert_eq!(names, expected);
    assert!(options.contains(" (default [127.0.0.1:2379])\n"), "{options}");
}

#[test]
fn completion_scripts_name_every_command() {
    for shell in ["bash", "zsh", "fish", "powershell"] {
        let script = stdout(&["completion", shell]);
        // Search for `write-out` without its leading dashes, because fish scripts omit them.
        assert!(["make-mirror", "write-out", "datascale"].iter().all(|it| script.contains(it)));
    }
}
