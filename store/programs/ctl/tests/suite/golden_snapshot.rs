//! Restores a snapshot of etcd 3.6.14 and compares the result with what that etcd reported (C52, K25): keys with their
//! revisions and leases, the key space hash, leases, users and roles.

use detcd_ctl::offline;
use serde_json::{Value, from_str};
use tempfile::TempDir;

use crate::member;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../common/bolt/tests/etcd-3.6.14.db");
const TOLD: &str = include_str!("../../../../common/bolt/tests/etcd-3.6.14.json");
/// The golden file contains this text instead of one very long value.
const SHORTENED: &str = "(133336 base64 characters)";

struct Restored {
    member: detcd_embed::Member,
    _data_dir: TempDir,
}

impl Restored {
    async fn start() -> Self {
        let data_dir = TempDir::new().unwrap();
        let to = data_dir.path().to_str().unwrap();
        let arguments = ["snapshot", "restore", FILE, "--data-dir", to].map(str::to_owned);
        let cli = offline::cli::Cli::from_arguments(arguments).unwrap();
        offline::run(&cli).await.unwrap();
        Self { member: member::start(data_dir.path()).await, _data_dir: data_dir }
    }

    /// The output of detcdctl.
    async fn ctl(&self, line: &[&str]) -> String {
        member::output(&self.member.client_addresses()[0], line).await.unwrap()
    }

    async fn json(&self, line: &[&str]) -> Value {
        let line: Vec<&str> = line.iter().copied().chain(["-w", "json"]).collect();
        from_str(&self.ctl(&line).await).unwrap()
    }
}

#[tokio::test]
async fn a_restored_member_returns_the_same_data_as_etcd() {
    let told: Value = from_str(TOLD).unwrap();
    let restored = Restored::start().await;

    let keys = restored.ctl(&["get", "", "--prefix", "--keys-only"]).await;
    let keys: Vec<&str> = keys.lines().filter(|line| !line.is_empty()).collect();
    assert_eq!(keys.len(), 93);
    assert_eq!(Value::from(keys), told["keys"]);

    let dump = restored.json(&["get", "", "--prefix"]).await;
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

    let hashed = &restored.json(&["endpoint", "hashkv"]).await[0]["HashKV"];
    for field in ["hash", "compact_revision", "hash_revision"] {
        assert_eq!(hashed[field], told["hashkv"][0]["HashKV"][field], "{field}");
    }

    let lease = told["lease"].as_str().unwrap();
    assert_eq!(restored.ctl(&["lease", "list"]).await, format!("found 1 leases\n{lease}\n"));
    let left = restored.ctl(&["lease", "timetolive", lease, "--keys"]).await;
    assert!(left.starts_with(&format!("lease {lease} granted with TTL(86400s), ")), "{left}");
    assert!(left.ends_with(", attached keys([/leased/a /leased/b])\n"), "{left}");

    let line = |text: String| text.trim_end().to_owned();
    assert_eq!(line(restored.ctl(&["user", "list"]).await), "u");
    assert_eq!(line(restored.ctl(&["user", "get", "u"]).await), told["user"]);
    assert_eq!(line(restored.ctl(&["role", "list"]).await), "r");
    assert_eq!(line(restored.ctl(&["role", "get", "r"]).await), told["role"]);
    assert_eq!(restored.ctl(&["alarm", "list"]).await, "");
}
