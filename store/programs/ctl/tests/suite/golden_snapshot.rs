//! Restores a snapshot of etcd 3.6.14 and compares the result with what that etcd reported (C52, K25): keys with their
//! revisions and leases, the key space hash, leases, users and roles.

use serde_json::{Value, from_str};
use tempfile::TempDir;

use crate::member;
use crate::offline::{SNAPSHOT, restore};

const TOLD: &str = include_str!("../../../../common/bolt/tests/etcd-3.6.14.json");
/// The golden file contains this text instead of one very long value.
const SHORTENED: &str = "(133336 base64 characters)";

#[tokio::test]
async fn a_restored_member_returns_the_same_data_as_etcd() {
    let told: Value = from_str(TOLD).unwrap();
    let data_dir = TempDir::new().unwrap();
    restore(SNAPSHOT, data_dir.path(), &[]).await.unwrap();
    let restored = member::start(data_dir.path()).await;
    let endpoint = &restored.client_addresses()[0];
    let ctl = async |line: &[&str]| member::output(endpoint, line).await.unwrap();

    let keys = ctl(&["get", "", "--prefix", "--keys-only"]).await;
    let keys: Vec<&str> = keys.lines().filter(|line| !line.is_empty()).collect();
    assert_eq!(keys.len(), 93);
    assert_eq!(Value::from(keys), told["keys"]);

    let dump: Value = from_str(&ctl(&["get", "", "--prefix", "-wjson"]).await).unwrap();
    assert_eq!(dump["count"], told["dump"]["count"]);
    assert_eq!(dump["header"]["revision"], told["dump"]["header"]["revision"]);
    let (found, expected) =
        (dump["kvs"].as_array().unwrap(), told["dump"]["kvs"].as_array().unwrap());
    assert_eq!(found.len(), expected.len());
    for (found, expected) in found.iter().zip(expected) {
        let mut found = found.clone();
        if expected["value"] == SHORTENED {
            // Compare only the length of this value. The hash check below verifies its content.
            assert_eq!(found["value"].as_str().unwrap().len(), 133_336);
            found["value"] = SHORTENED.into();
        }
        assert_eq!(&found, expected);
    }

    let hashed: Value = from_str(&ctl(&["endpoint", "hashkv", "-wjson"]).await).unwrap();
    for field in ["hash", "compact_revision", "hash_revision"] {
        assert_eq!(hashed[0]["HashKV"][field], told["hashkv"][0]["HashKV"][field], "{field}");
    }

    let lease = told["lease"].as_str().unwrap();
    assert_eq!(ctl(&["lease", "list"]).await, format!("found 1 leases\n{lease}\n"));
    let left = ctl(&["lease", "timetolive", lease, "--keys"]).await;
    assert!(left.starts_with(&format!("lease {lease} granted with TTL(86400s), ")), "{left}");
    assert!(left.ends_with(", attached keys([/leased/a /leased/b])\n"), "{left}");

    let line = |text: String| text.trim_end().to_owned();
    assert_eq!(line(ctl(&["user", "list"]).await), "u");
    assert_eq!(line(ctl(&["user", "get", "u"]).await), told["user"]);
    assert_eq!(line(ctl(&["role", "list"]).await), "r");
    assert_eq!(line(ctl(&["role", "get", "r"]).await), told["role"]);
    assert_eq!(ctl(&["alarm", "list"]).await, "");
}
