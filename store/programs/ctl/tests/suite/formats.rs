//! Irregular details of etcdctl's formats, compared with real output for the same requests (C3, C6, C8, C13, C14, C16,
//! C17, C24, C29, C42, C43).

use detcd_ctl::failure::Failure;

use crate::fixture::Fixture;

#[tokio::test]
async fn formats_are_as_irregular_as_etcdctls() {
    let store = Fixture::start().await;
    let run = async |line: &[&str]| store.output(line).await;
    // `put` ignores arguments after the value.
    assert_eq!(run(&["put", "foo", "bar", "more"]).await.unwrap(), "OK\n");
    // `--hex` affects keys and values only in the simple format.
    let fields = run(&["get", "foo", "--hex", "-w", "fields"]).await.unwrap();
    assert!(fields.contains("\"Key\" : \"foo\"\n") && fields.contains("\"Value\" : \"bar\"\n"));
    assert_eq!(run(&["get", "foo", "--hex"]).await.unwrap(), "\\x66\\x6f\\x6f\n\\x62\\x61\\x72\n");
    let both = run(&["get", "foo", "--keys-only", "--count-only"]).await.unwrap_err();
    assert!(both.text.unwrap().contains("cannot be set at the same time"));
    assert_eq!(run(&["compaction", "2", "-w", "json"]).await.unwrap(), "compacted revision 2\n");

    let members = run(&["member", "list", "--hex", "-w", "json"]).await.unwrap();
    let head = "{\"header\":{\"cluster_id\":\"cdf818194e3a8c32\",\"member_id\":\"8e9e05c52164694d\",\
                \"raft_term\":";
    let list = "},\"members\":[{\"ID\":\"8e9e05c52164694d\",\"name\":\"default\",\"peerURLs\":[";
    assert!(members.starts_with(head) && members.contains(list), "{members}");

    let health = run(&["endpoint", "health", "-w", "fields"]).await.unwrap();
    let lines: Vec<&str> = health.lines().collect();
    let [first, "\"Health\" : true", took, "\"Error\" : ", ""] = lines[..] else {
        panic!("{health}")
    };
    assert_eq!(first, format!("\"Endpoint\" : \"{}\"", store.endpoint));
    assert!(took.starts_with("\"Took\" : "));

    store.run_all(&["role add r", "role add r2", "role grant-permission r read a c"]).await;
    let roles = run(&["role", "list", "-w", "fields"]).await.unwrap();
    assert!(roles.ends_with("\"Roles\" : \"r\" \"r2\"\n"), "{roles}");
    let role = run(&["role", "get", "r", "-w", "fields"]).await.unwrap();
    let permits = "\"PermType\" :  READ\n\"Key\" : \"a\"\n\"RangeEnd\" : \"c\"\n";
    assert!(role.ends_with(permits), "{role}");
    run(&["user", "add", "u:p"]).await.unwrap();
    for line in [&["user", "list"][..], &["user", "get", "u"], &["auth", "status"]] {
        let refused = run(&[line, &["-w", "fields"]].concat()).await.unwrap_err();
        let expected = Failure::feature("fields not supported as output format");
        assert_eq!(refused, expected, "{line:?}");
    }
}

/// Additions of etcd 3.7 (C12), and commands about members and versions (C26, C46).
#[tokio::test]
async fn newer_commands_have_the_formats_of_etcdctl_as_well() {
    let store = Fixture::start().await;
    let run = async |line: &[&str]| store.output(line).await;
    for number in 0..50 {
        run(&["put", &format!("k{number:02}"), &"v".repeat(number)]).await.unwrap();
    }
    // The range has more keys than fit into one chunk of the stream.
    let get = ["get", "k", "--prefix", "-w", "json"];
    let streamed = run(&[&get[..], &["--stream"]].concat()).await.unwrap();
    assert_eq!(streamed, run(&get).await.unwrap());

    let fields = run(&["get", "k00", "--hex", "-w", "fields"]).await.unwrap();
    assert!(fields.starts_with("\"ClusterID\" : cdf818194e3a8c32\n"), "{fields}");
    assert!(fields.contains("\"Lease\" : 0000000000000000\n"), "{fields}");

    let update = ["member", "update", "8e9e05c52164694d", "--peer-urls=http://localhost:2380"];
    let updated = run(&update).await.unwrap();
    assert_eq!(updated, "Member 8e9e05c52164694d updated in cluster cdf818194e3a8c32\n");
    let json = run(&[&update[..], &["--hex", "-w", "json"]].concat()).await.unwrap();
    assert!(json.contains("\"members\":[{\"ID\":\"8e9e05c52164694d\","), "{json}");

    let validated = run(&["downgrade", "validate", "3.6"]).await.unwrap();
    assert_eq!(validated, "Downgrade validate success, cluster version 3.7\n");
    run(&["downgrade", "enable", "3.6"]).await.unwrap();
    let cancelled = run(&["downgrade", "cancel"]).await.unwrap();
    assert_eq!(cancelled, "Downgrade cancel success, cluster version 3.7\n");
}

/// etcdctl 3.7.4 gives the same results.
#[tokio::test]
async fn unusual_arguments_mean_what_they_mean_to_etcdctl() {
    let store = Fixture::start().await;
    store.run_all(&["put b 1", "put a 2", "role add r", "user add u:p"]).await;
    for (line, expected) in [
        ("get  --prefix --stream --sort-by=CREATE --print-value-only", "1\n2\n"),
        ("get  --prefix --limit=0x1 --max-mod-rev=-1 --print-value-only", "2\n"),
        ("lease list ignored --dial-timeout=-1s", "found 0 leases\n"),
        ("user get u", "User: u\nRoles:\n"),
        ("role grant-permission r read  --from-key", "Role r updated\n"),
        (
            "role revoke-permission r  --from-key",
            "Permission of range [, <open ended> is revoked from role r\n",
        ),
        ("role grant-permission r read ", "Role r updated\n"),
        ("role revoke-permission r ", "Permission of key  is revoked from role r\n"),
        ("role grant-permission r read a", "Role r updated\n"),
        ("role revoke-permission r a", "Permission of key a is revoked from role r\n"),
        ("role grant-permission r read a --from-key", "Role r updated\n"),
        (
            "role revoke-permission r a --from-key",
            "Permission of range [a, <open ended> is revoked from role r\n",
        ),
    ] {
        assert_eq!(store.run(line).await, expected, "{line}");
    }
    store
        .fails("get a --min-mod-rev=3 --max-mod-rev=2", 4, "getMinModRev(=3) > getMaxModRev(=2)")
        .await;
    store.fails("role list r", 128, "role list command requires no arguments").await;
    store.fails("lease grant 99999999999999999999", 128, "value out of range").await;
    store.fails("member add m http://a:1", 128, "did you mean --peer-urls=http://a:1").await;
}
