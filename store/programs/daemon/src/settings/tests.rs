use std::time::Duration;

use super::*;

fn run(arguments: &[&str], variables: &[(&str, &str)]) -> Result<Task, Refusal> {
    let arguments = ["detcd"].iter().chain(arguments).map(OsString::from);
    let variables = variables.iter().map(|(name, value)| (name.into(), value.into()));
    read(arguments, variables)
}

fn settings_of(arguments: &[&str], variables: &[(&str, &str)]) -> Settings {
    match run(arguments, variables) {
        Ok(Task::Run(settings)) => *settings,
        other => panic!("{arguments:?} {variables:?}: {other:?}"),
    }
}

fn refused(arguments: &[&str], variables: &[(&str, &str)]) -> (Vec<String>, u8) {
    let refusal = run(arguments, variables).expect_err("it must be refused");
    (refusal.problems, refusal.exit_code)
}

/// Parses the content of a configuration file.
fn of_file(content: &str) -> Result<Settings, Vec<String>> {
    settings(file::parse("etcd.yaml", content.as_bytes()))
}

#[test]
fn without_settings_everything_is_etcds_default() {
    let settings = settings_of(&[], &[("PATH", "/bin"), ("ETCD_NAME", "")]);
    assert_eq!(settings.config, Config::default());
    assert_eq!(settings.data_dir, "default.etcd");
    assert!(settings.warnings.is_empty(), "{:?}", settings.warnings);
}

#[test]
fn flags_have_all_spellings_of_go_and_the_last_one_counts() {
    for arguments in [
        &["--name", "a", "--snapshot-count=7"][..],
        &["-name=a", "-snapshot-count", "7"],
        &["--name=b", "--snapshot-count=9", "--name=a", "--snapshot-count=7"],
    ] {
        let settings = settings_of(arguments, &[]);
        assert_eq!((settings.config.name.as_str(), settings.config.snapshot_count), ("a", 7));
        assert_eq!(settings.data_dir, "a.etcd");
    }
    let settings =
        settings_of(&["--quota-backend-bytes", "-1", "--auto-compaction-retention=1"], &[]);
    assert_eq!(settings.config.quota_backend_bytes, -1);
    assert_eq!(settings.config.auto_compaction, Retention::Period(Duration::from_secs(3600)));
}

#[test]
fn bad_arguments_are_reported_together() {
    let arguments = ["--nam=x", "--snapshot-count=many", "--auto-tls=maybe", "--election-timeout"];
    let (problems, exit_code) = refused(&arguments, &[]);
    assert_eq!(exit_code, 2);
    assert_eq!(
        problems,
        [
            "unknown flag --nam; did you mean --name?",
            "--snapshot-count: \"many\" is not a whole number from 0 to 18446744073709551615",
            "--auto-tls: \"maybe\" is neither true nor false",
            "--election-timeout needs a value",
        ]
    );
    assert_eq!(refused(&["start"], &[]), (vec!["\"start\" is not a valid flag".to_owned()], 1));
}

#[test]
fn bad_settings_are_reported_together() {
    let variables = [("ETCD_DATA_DIR", "b"), ("ETCD_HEARTBEAT_INTERVAL", "0")];
    let (problems, exit_code) = refused(&["--data-dir=a", "--discovery=c"], &variables);
    assert_eq!(exit_code, 1);
    assert_eq!(
        problems,
        [
            "--data-dir and the variable ETCD_DATA_DIR are both set; remove one of them",
            "--discovery is not supported; use --discovery-endpoints or --discovery-srv",
            "--heartbeat-interval must be >0 (set to 0ms)",
        ]
    );
}

#[test]
fn variables_set_flags_and_unknown_ones_are_reported() {
    let variables = [
        ("ETCD_NAME", "infra1"),
        ("ETCD_DATA_DIR", "/var/lib/etcd \r"),
        ("ETCD_SNAPSHOT_COUNT", "\r"),
        ("ETCD_GRPC_KEEPALIVE_INTERVAL", "1m"),
        ("ETCD_VERSION", "v3.5.1"),
        ("ETCD_UNKNOWN", "1"),
        ("ETCDCTL_API", "3"),
    ];
    let Settings { config, data_dir, warnings, .. } = settings_of(&[], &variables);
    assert_eq!((config.name.as_str(), data_dir.as_str()), ("infra1", "/var/lib/etcd"));
    assert_eq!(config.grpc_keepalive_interval, Duration::from_secs(60));
    let unrecognized = |name| format!("unrecognized environment variable {name}");
    assert_eq!(warnings, [unrecognized("ETCD_VERSION"), unrecognized("ETCD_UNKNOWN")]);
}

#[test]
fn flags_without_an_effect_are_accepted_and_other_values_cause_a_warning() {
    let settings = settings_of(
        &[
            "--max-wals=9",
            "--logger=zap",
            "--strict-reconfig-check=true",
            "--corrupt-check-time=0",
            "--auto-compaction-retention=0",
            "--v2-deprecation=gone",
            "--memory-mlock",
            "--experimental-watch-progress-notify-interval=5s",
        ],
        &[],
    );
    assert_eq!(settings.config.watch_progress_notify_interval, Duration::from_secs(5));
    assert_eq!(settings.warnings, ["--memory-mlock has no effect: memory is never locked"]);
}

#[test]
fn a_configuration_file_is_read_like_etcd_reads_it() {
    let Settings { config, data_dir, warnings, .. } = of_file(
        "# This is the configuration file for the etcd server.\r\n\
         name: 'on'\r\n\
         data-dir: /var/lib/etcd   \r\n\
         wal-dir:\r\n\
         Snapshot-Count: 5000\r\n\
         quota-backend-bytes: 0\r\n\
         listen-client-urls: http://10.0.0.1:2379, http://127.0.0.1:2379\r\n\
         advertise-client-urls: \"http://10.0.0.1:2379\"\r\n\
         initial-cluster-state: existing\r\n\
         grpc-keepalive-interval: 60000000000\r\n\
         proxy: 'off'\r\n\
         client-transport-security:\r\n\
         \x20 cert-file:\r\n\
         \x20 client-cert-auth: false\r\n\
         log-outputs: [stderr]\r\n\
         force-new-cluster: false\r\n",
    )
    .expect("a valid file");
    assert_eq!((config.name.as_str(), data_dir.as_str()), ("on", "/var/lib/etcd"));
    assert_eq!(config.snapshot_count, 5000);
    assert_eq!(config.listen_client_urls, ["http://10.0.0.1:2379", "http://127.0.0.1:2379"]);
    assert_eq!(config.initial_cluster_state, ClusterState::Existing);
    assert_eq!(config.grpc_keepalive_interval, Duration::from_secs(60));
    assert_eq!(warnings, ["etcd.yaml: unknown keys are ignored: proxy"]);
}

#[test]
fn a_complete_configuration_file_of_etcd_is_accepted() {
    let Settings { config, data_dir, .. } = of_file(
        "name: 'default'\ndata-dir:\nwal-dir:\nsnapshot-count: 10000\nheartbeat-interval: 100\n\
         election-timeout: 1000\nquota-backend-bytes: 8.589934592e+09\n\
         listen-peer-urls: http://localhost:2380\nlisten-client-urls: http://localhost:2379\n\
         max-snapshots: 5\nmax-wals: 5\ncors:\n\
         initial-advertise-peer-urls: http://localhost:2380\n\
         advertise-client-urls: http://localhost:2379\ndiscovery:\ndiscovery-fallback: 'proxy'\n\
         discovery-proxy:\ndiscovery-srv:\ninitial-cluster:\ninitial-cluster-state: ''\n\
         strict-reconfig-check: no\nenable-pprof: on\nproxy: 'off'\n\
         client-transport-security:\n  cert-file:\n  client-cert-auth: false\n  auto-tls: off\n\
         peer-transport-security:\n  cert-file:\n  allowed-cn:\n  allowed-hostname:\n\
         self-signed-cert-validity: 1\nlog-level: debug\nlogger: zap\nlog-outputs: []\n\
         force-new-cluster: false\nauto-compaction-mode: periodic\nauto-compaction-retention: \"1\"\n\
         cipher-suites: [\n  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,\n  TLS_AES_128_GCM_SHA256\n]\n\
         tls-min-version: 'TLS1.2'\ntls-max-version: 'TLS1.3'\nversion: 3\nname: last\n",
    )
    .expect("a valid file");
    let expected = Config {
        name: "last".to_owned(),
        quota_backend_bytes: 8 << 30,
        strict_reconfig_check: false,
        auto_compaction: Retention::Period(Duration::from_secs(3600)),
        cipher_suites: ["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256"]
            .map(str::to_owned)
            .to_vec(),
        ..Config::default()
    };
    assert_eq!((config, data_dir.as_str()), (expected, "last.etcd"));
}

/// etcd 3.7.4 reads each file with the same result.
#[test]
fn a_configuration_file_may_use_all_of_yaml() {
    for (content, count) in [
        ("snapshot-count:\t7\t# tabs", 7),
        ("snapshot-count: 0x1F", 31),
        ("snapshot-count: 0100", 64),
        ("snapshot-count: 0b1_1", 3),
        ("snapshot-count: 09", 9),
        ("snapshot-count: 7.5878e+18", 7_587_800_000_000_000_000),
        ("snapshot-count: 9007199254740993", 9_007_199_254_740_993),
        ("snapshot-count: !!int '7'", 7),
        ("snapshot-count: 7\nsnapshot-count: NULL", 10_000),
        ("x: &n 7\nsnapshot-count: *n", 7),
        ("x: &m {snapshot-count: 7}\n<<: *m", 7),
        ("<<: [{snapshot-count: 7}, {snapshot-count: 8}]", 7),
        ("<<: {snapshot-count: 8}\nsnapshot-count: 7", 7),
        ("snapshot-count: 8\n<<: {snapshot-count: 7}", 7),
        ("x: [{a: [b]}]\n? snapshot-count\n: 7", 7),
        ("x: 'a\nb'#c\nsnapshot-count: 7", 7),
        ("{\n\t\"snapshot-count\":7\n}", 7),
        ("%YAML 1.1\n---\nsnapshot-count: 7\n---\nsnapshot-count: 8", 7),
        ("snapshot-count: 7\nv2-deprecation: not-yet", 7),
    ] {
        assert_eq!(of_file(content).expect(content).config.snapshot_count, count, "{content}");
    }
    for content in ["name: |\n  a", "name: >-\n  a\n", "name: !!binary YQ==", "name: \"\\x61\""] {
        assert_eq!(of_file(content).expect(content).config.name, "a", "{content}");
    }
    let config =
        of_file("initial-cluster-token: ''\ngrpc-keepalive-interval: 6e+10").unwrap().config;
    assert_eq!(config.initial_cluster_token, "");
    assert_eq!(config.grpc_keepalive_interval, Duration::from_secs(60));
    for unit in [u16::to_le_bytes, u16::to_be_bytes] {
        let content: Vec<u8> = "\u{feff}name: é".encode_utf16().flat_map(unit).collect();
        assert_eq!(settings(file::parse("etcd.yaml", &content)).unwrap().config.name, "é");
    }
    for content in
        ["name: *a", "<<: 1", "name: [[a]]", "name: \"\\", "x: [!!a,]", &"[".repeat(9999)]
    {
        assert!(of_file(content).unwrap_err()[0].starts_with("etcd.yaml: "), "{content}");
    }
}

#[test]
fn numbers_and_stages_in_flags_are_those_of_etcd() {
    let settings = settings_of(&["--snapshot-count=0x10", "--v2-deprecation=gone"], &[]);
    assert_eq!(settings.config.snapshot_count, 16);
    assert_eq!(refused(&["--v2-deprecation=not-yet"], &[]).1, 2);
    assert_eq!(refused(&[], &[("ETCD_V2_DEPRECATION", "not-yet")]).1, 1);
}

#[test]
fn zero_and_empty_values_mean_the_default_where_etcd_says_so() {
    let arguments = [
        "--snapshot-count=0",
        "--snapshot-catchup-entries=0",
        "--max-concurrent-streams=0",
        "--auth-token-ttl=0",
        "--watch-progress-notify-interval=0s",
        "--auto-compaction-retention=",
        "--log-level=",
        "--log-outputs=",
        "-v=5",
    ];
    let settings = settings_of(&arguments, &[]);
    assert_eq!(settings.config, Config::default());
    assert_eq!(settings.logging, settings_of(&[], &[]).logging);
}

#[test]
fn problems_of_a_configuration_file_name_the_line() {
    let problem = |content: &str| of_file(content).expect_err("it must be refused").remove(0);
    assert_eq!(
        problem("name: a\npeer-transport-security:\n  auto-tls: x\n"),
        "etcd.yaml:3: peer-transport-security.auto-tls: \"x\" is neither true nor false"
    );
    assert_eq!(
        problem("\u{feff}snapshot-count: 1.5"),
        "etcd.yaml:1: snapshot-count: \"1.5\" is not a whole number from 0 to 18446744073709551615"
    );
    assert_eq!(problem("just text"), "etcd.yaml: line 1: expected `key: value`");
    assert!(problem("name:\ta\n\tdata-dir: b").starts_with("etcd.yaml: "));
}

#[test]
fn every_flag_is_listed_once_and_its_default_is_valid() {
    let mut names: Vec<&str> = table::FLAGS.iter().map(Flag::name).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), table::FLAGS.len());
    for flag in table::FLAGS {
        if let Effect::Config(field) = flag.effect() {
            let mut config = Config::default();
            let set = (field.set)(&mut config, &(field.get)(&Config::default()));
            assert_eq!(set, Ok(()), "{}", flag.name());
            assert_eq!(config, Config::default(), "{}", flag.name());
        }
    }
    let help = help::text();
    assert!(help.contains(
        "  --snapshot-count\n        Applied entries between two snapshots. (default 10000)"
    ));
}

#[test]
fn flags_reach_their_settings() {
    let arguments = "--snapshot-catchup-entries=5 --election-timeout=700 --max-txn-ops=19 --max-request-bytes=20 \
        --max-concurrent-streams=21 --grpc-keepalive-timeout=24s --initial-cluster=a=http://a:1 \
        --initial-cluster-token=t --bcrypt-cost=5 --auth-token-ttl=87 --compact-hash-check-time=2s \
        --compaction-batch-limit=106 --compaction-sleep-interval=3s --max-learners=3 \
        --strict-reconfig-check=false --peer-client-cert-file=c --peer-client-key-file=k \
        --experimental-initial-corrupt-check --experimental-compact-hash-check-enabled \
        --self-signed-cert-validity=7";
    let mut expected = Config {
        snapshot_catchup_entries: 5,
        election_timeout_ms: 700,
        max_txn_ops: 19,
        max_request_bytes: 20,
        max_concurrent_streams: 21,
        grpc_keepalive_timeout: Duration::from_secs(24),
        initial_cluster: "a=http://a:1".to_owned(),
        initial_cluster_token: "t".to_owned(),
        bcrypt_cost: 5,
        auth_token_ttl: Duration::from_secs(87),
        compact_hash_check_time: Duration::from_secs(2),
        max_learners: 3,
        strict_reconfig_check: false,
        initial_corrupt_check: true,
        compact_hash_check: true,
        ..Config::default()
    };
    expected.sizes.compaction_rows = 106;
    expected.sizes.compaction_pause = Duration::from_secs(3);
    expected.peer_tls.client_cert_file = "c".to_owned();
    expected.peer_tls.client_key_file = "k".to_owned();
    let settings = settings_of(&words(arguments), &[]);
    assert_eq!((settings.config, settings.certificate_years), (expected, 7));
}

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}

#[test]
fn former_names_work_but_not_together_with_the_current_ones() {
    let arguments = "corrupt-check-time=1s compact-hash-check-time=1s compaction-batch-limit=1 \
        compaction-sleep-interval=1s peer-skip-client-san-verification warning-apply-duration=1s \
        warning-unary-request-duration=1s bootstrap-defrag-threshold-megabytes=1 downgrade-check-time=1s \
        memory-mlock snapshot-catchup-entries=1 enable-distributed-tracing distributed-tracing-address=a:1 \
        distributed-tracing-service-name=a distributed-tracing-instance-id=a distributed-tracing-sampling-rate=1";
    for argument in words(arguments) {
        let (current, former) = (format!("--{argument}"), format!("--experimental-{argument}"));
        let (name, value) = argument.split_once('=').unwrap_or((argument, "true"));
        assert_eq!(text(&settings_of(&[&former], &[]).values, name), value);
        let (problems, _) = refused(&[&former, &current], &[]);
        assert!(problems[0].ends_with(&format!("please use --{name} only")), "{problems:?}");
    }
}

#[test]
fn flags_that_detcd_does_not_need_change_nothing() {
    let silent = "--initial-election-tick-advance=false --max-snapshots=1 --backend-bbolt-freelist-type=array \
        --backend-batch-interval=1s --backend-batch-limit=1 --socket-reuse-address --raft-read-timeout=9s \
        --raft-write-timeout=9s --discovery-fallback=exit --discovery-proxy=a --client-cert-file=c \
        --client-key-file=k --downgrade-check-time=1s --experimental-txn-mode-write-with-shared-buffer=false \
        --pre-vote --enable-v2=false --cluster-active-size=1 --cluster-remove-delay=1 --cluster-sync-interval=1 \
        --config=a --force --max-result-buffer=1 --max-retry-attempts=1 --peer-heartbeat-interval=1 \
        --peer-election-timeout=1 --retry-interval=1 --snapshot -v -vv";
    let with_warning = "--memory-mlock --pre-vote=false --enable-v2 \
        --experimental-enable-lease-checkpoint=false --experimental-enable-lease-checkpoint-persist=false \
        --experimental-stop-grpc-service-on-defrag";
    for (arguments, warnings) in [(silent, 0), (with_warning, 1)] {
        for argument in words(arguments) {
            let settings = settings_of(&[argument], &[]);
            assert_eq!(
                (settings.config, settings.warnings.len()),
                (Config::default(), warnings),
                "{argument}"
            );
        }
    }
}

#[test]
fn each_bad_setting_gets_one_line() {
    let discovery = |more| format!("--discovery-token=t --discovery-endpoints=a:1 {more}");
    let rotation = |json| {
        format!("--enable-log-rotation --log-outputs=a.log --log-rotation-config-json={json}")
    };
    let tracing = |flag| format!("--enable-distributed-tracing --distributed-tracing-{flag}");
    for (arguments, expected) in [
        ("--election-timeout=499", "should be at least as 5 times"),
        ("--election-timeout=50001", "is too long"),
        ("--heartbeat-interval=18446744073709551615", "should be at least as 5 times"),
        ("--listen-client-http-urls=http://localhost:2379", "cannot bind both"),
        ("--log-level=loud", "is not debug, info"),
        ("--discovery=https://a.example/t", "--discovery is not supported"),
        ("--discovery-token=t", "both --discovery-token and --discovery-endpoints"),
        (&discovery("--initial-cluster=a=http://a:1"), "multiple discovery or bootstrap flags"),
        (&discovery("--discovery-srv=a"), "multiple discovery or bootstrap flags"),
        ("--discovery-srv=a --initial-cluster=a=http://a:1", "multiple discovery"),
        (&discovery("--discovery-cert=c"), "must be given together"),
        (&discovery("--discovery-user=u"), "needs --discovery-password"),
        (&discovery("--discovery-endpoints=a"), "host:port"),
        ("--enable-log-rotation", "needs the path of a file"),
        (&rotation("{"), "improperly formatted"),
        (&rotation(r#"{"maxsize":-1}"#), "maxsize must be a whole number"),
        (&tracing("address=http://a:1"), "is not host:port"),
        (&tracing("sampling-rate=1000001"), "from 0 to 1000000"),
    ] {
        let (problems, exit_code) = refused(&words(arguments), &[]);
        assert_eq!((problems.len(), exit_code), (1, 1), "{arguments}: {problems:?}");
        assert!(problems[0].contains(expected), "{arguments}: {problems:?}");
    }
}

#[test]
fn discovery_is_read_from_etcds_nested_sections() {
    let file = "discovery-config:\n  token: t\n  client:\n    endpoints: ['a:1', 'b:1']\n    dial-timeout: 1\n    \
        request-timeout: 2\n    keepalive-time: 3\n    keepalive-timeout: 4\n    \
        secure: {insecure-transport: false, insecure-skip-tls-verify: true, cert: c, key: k, cacert: a}\n    \
        auth: {username: u, password: p}\n";
    let [dial_timeout, request_timeout, keepalive_time, keepalive_timeout] =
        [1, 2, 3, 4].map(Duration::from_nanos);
    let [token, cert, key, cacert, user, password] =
        ["t", "c", "k", "a", "u", "p"].map(str::to_owned);
    let expected = detcd_node::config::Discovery {
        endpoints: vec!["a:1".to_owned(), "b:1".to_owned()],
        token,
        dial_timeout,
        request_timeout,
        keepalive_time,
        keepalive_timeout,
        insecure_transport: false,
        insecure_skip_tls_verify: true,
        cert,
        key,
        cacert,
        user,
        password,
    };
    assert_eq!(of_file(file).unwrap().config.discovery, expected);
}

#[test]
fn an_even_number_of_founders_causes_a_warning() {
    let settings =
        settings_of(&["--initial-cluster=default=http://localhost:2380,b=http://b:1"], &[]);
    assert_eq!(
        settings.warnings,
        ["a cluster of 2 members survives no more failures than a cluster of 1"]
    );
}

#[test]
fn a_check_of_clients_without_a_ca_only_causes_a_warning() {
    let check = ["--peer-client-cert-auth", "--listen-peer-urls=https://127.0.0.1:1"];
    let automatic = settings_of(&[&check[..], &["--peer-auto-tls"]].concat(), &[]);
    assert!(automatic.warnings[0].ends_with("anyone can connect"));
    let own = settings_of(&[check, ["--peer-cert-file=a", "--peer-key-file=b"]].concat(), &[]);
    assert!(own.warnings[0].ends_with("set --peer-trusted-ca-file"));
    assert!(own.config.keeps_tls_checks(&automatic.config).is_err());
}
