//! Lists the expected differences between detcd and etcd 3.7.

use std::collections::{BTreeMap, BTreeSet};

use detcd_api::Error;
use detcd_api::etcdserverpb::RangeRequest;
use detcd_api::etcdserverpb::range_request::SortTarget;

use crate::fields::{Difference, Fields};
use crate::request::Request;

const TTL_MAX: i64 = 9_000_000_000;

/// A request with the responses of etcd and detcd.
#[derive(Debug, Clone, Copy)]
pub struct Exchange<'a> {
    pub request: &'a Request,
    pub etcd: &'a Fields,
    pub detcd: &'a Fields,
}

impl Exchange<'_> {
    fn asks_for(&self, wanted: impl Fn(&RangeRequest) -> bool) -> bool {
        self.request.ranges().iter().any(|range| wanted(range))
    }

    /// The `count` field of the range response that contains the key-value at `path`.
    fn sorted_count(&self, path: &str) -> usize {
        let count = path.rsplit_once("kvs[").map(|(answer, _)| format!("{answer}count"));
        let count = count.and_then(|count| self.etcd.get(&count)?.parse().ok());
        count.unwrap_or(0)
    }
}

pub struct Rule {
    pub id: &'static str,
    pub description: &'static str,
    covers: fn(&Exchange<'_>, &Difference) -> bool,
}

pub const RULES: &[Rule] = &[
    Rule {
        id: "raft-term",
        description: "the Raft term of a new cluster is one higher in etcd",
        covers: |_, field| field.path.ends_with("header.raft_term"),
    },
    Rule {
        id: "status",
        description: "versions, sizes and Raft indexes are specific to each server",
        covers: |exchange, field| {
            let own = [
                "db_size",
                "db_size_in_use",
                "raft_applied_index",
                "raft_index",
                "raft_term",
                "storage_version",
                "version",
            ];
            matches!(exchange.request.bare(), Request::Status) && own.contains(&field.path.as_str())
        },
    },
    Rule {
        id: "map-order",
        description: "etcd lists alarms and the keys of a lease in random order",
        covers: |exchange, field| {
            let lists = match exchange.request.bare() {
                Request::LeaseTimeToLive(_) => "keys[",
                Request::Alarm(_) => "alarms[",
                _ => return false,
            };
            field.path.starts_with(lists)
                && elements(exchange.etcd, lists) == elements(exchange.detcd, lists)
        },
    },
    Rule {
        id: "alarm-text",
        description: "the alarms in a status end with a space, as in 3.6, and have a fixed order",
        covers: |exchange, field| {
            let words = |fields: &Fields| {
                let errors = fields.iter().filter(|(path, _)| path.starts_with("errors["));
                errors.map(|(_, text)| text.replace(' ', "")).collect::<BTreeSet<_>>()
            };
            field.path.starts_with("errors[") && words(exchange.etcd) == words(exchange.detcd)
        },
    },
    Rule {
        id: "keys-only-lease",
        description: "a range without values has the leases, as in 3.6; 3.7 leaves them out",
        covers: |exchange, field| {
            let value = field.path.strip_suffix("].lease").map(|key| format!("{key}].value"));
            exchange.asks_for(|range| range.keys_only)
                && field.etcd.as_deref() == Some("0")
                && value.and_then(|path| exchange.etcd.get(&path)).is_some_and(|it| it == "b\"\"")
        },
    },
    Rule {
        id: "futile-request",
        description: "detcd answers a too large TTL, or a change of no alarm, where etcd fails for another reason",
        covers: |exchange, _| {
            let refusal = exchange.detcd.get("text").map(String::as_str);
            let code = exchange.etcd.get("code").map(String::as_str);
            match exchange.request.bare() {
                Request::LeaseGrant(grant) if grant.ttl > TTL_MAX => {
                    code.is_some() && refusal == Some(Error::LeaseTTLTooLarge.message())
                }
                Request::Alarm(alarm) if alarm.action != 0 && alarm.alarm == 0 => {
                    code == Some("DeadlineExceeded") && refusal.is_none()
                }
                _ => false,
            }
        },
    },
    Rule {
        id: "txn-check-order",
        description: "if a put in a transaction lacks its key and its lease, etcd names the lease and detcd the key",
        covers: |exchange, field| {
            let Some(answer) = ["code", "text"].iter().find_map(|it| field.path.strip_suffix(it))
            else {
                return false;
            };
            let says = |fields: &Fields, error: Error| {
                fields.get(&format!("{answer}text")).is_some_and(|it| it == error.message())
            };
            matches!(exchange.request.bare(), Request::Txn(_) | Request::Watch(_))
                && says(exchange.etcd, Error::LeaseNotFound)
                && says(exchange.detcd, Error::KeyNotFound)
        },
    },
    Rule {
        id: "progress-after-compaction",
        description: "etcd ignores requests for progress on a stream with a compacted watcher",
        covers: |exchange, field| {
            let values = (field.etcd.as_deref(), field.detcd.as_deref());
            let is_progress = field.path.starts_with("watch[-1].") && field.etcd.is_none();
            (is_progress || field.path == "silences" && values == (Some("1"), Some("0")))
                && exchange
                    .etcd
                    .iter()
                    .any(|(path, it)| path.ends_with(".compact_revision") && it != "0")
        },
    },
    Rule {
        id: "time-left",
        description: "the remaining times of a lease can differ by a second",
        covers: |exchange, field| {
            let seconds = |value: &Option<String>| value.as_ref()?.parse::<u64>().ok();
            let both = seconds(&field.etcd).zip(seconds(&field.detcd));
            matches!(exchange.request.bare(), Request::LeaseTimeToLive(_))
                && field.path == "ttl"
                && both.is_some_and(|(etcd, detcd)| etcd.abs_diff(detcd) == 1)
        },
    },
    Rule {
        id: "sort-ties",
        description: "keys with equal sort targets have no defined order in long results (G14)",
        covers: |exchange, field| {
            let name = field.path.rsplit_once("].").map_or("", |(_, name)| name);
            exchange.sorted_count(&field.path) > 6
                && exchange.asks_for(|range| {
                    let target = range.sort_target();
                    target != SortTarget::Key && sort_field(target) != name
                })
        },
    },
];

/// The elements of the repeated field `list`, sorted for an order-independent comparison.
fn elements(fields: &Fields, list: &str) -> Vec<BTreeMap<String, String>> {
    let mut all: BTreeMap<&str, BTreeMap<String, String>> = BTreeMap::new();
    for (path, value) in fields.range(list.to_owned()..) {
        let Some((number, name)) = path.strip_prefix(list).and_then(|rest| rest.split_once(']'))
        else {
            break;
        };
        all.entry(number).or_default().insert(name.to_owned(), value.clone());
    }
    let mut all: Vec<_> = all.into_values().collect();
    all.sort();
    all
}

fn sort_field(target: SortTarget) -> &'static str {
    match target {
        SortTarget::Key => "key",
        SortTarget::Version => "version",
        SortTarget::Create => "create_revision",
        SortTarget::Mod => "mod_revision",
        SortTarget::Value => "value",
    }
}

/// How many differing fields each rule has explained, by rule id.
pub type Hits = BTreeMap<&'static str, u64>;

/// Returns the differences that no rule explains, and counts the uses of rules.
pub fn unexplained(
    exchange: Exchange<'_>,
    mut differences: Vec<Difference>,
    hits: &mut Hits,
) -> Vec<Difference> {
    differences.retain(|difference| {
        let rule = RULES.iter().find(|rule| (rule.covers)(&exchange, difference));
        rule.inspect(|rule| *hits.entry(rule.id).or_default() += 1).is_none()
    });
    differences
}
