//! Tests how commands choose among several endpoints.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::fixture::Fixture;
use crate::member::Port;

#[tokio::test]
async fn commands_spread_over_the_endpoints_that_answer() {
    let (one, other) = tokio::join!(Fixture::start(), Fixture::start_other());
    let closed = Port::any();
    let line =
        format!("get k -wjson --dial-timeout=0s --endpoints={},{}", closed.url(), other.endpoint);
    let mut clusters = BTreeSet::new();
    for _ in 0..100 {
        let answer: Value = serde_json::from_str(&one.run(&line).await).unwrap();
        clusters.insert(answer["header"]["cluster_id"].to_string());
        if clusters.len() == 2 {
            break;
        }
    }
    assert_eq!(clusters.len(), 2);
}
