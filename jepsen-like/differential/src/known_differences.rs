//! Lists the expected differences between detcd and etcd 3.7. A rule excuses specific fields, never a whole response.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::RangeRequest;
use detcd_api::etcdserverpb::range_request::SortTarget;

use crate::fields::{Difference, Fields};
use crate::request::Request;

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
                Request::Status => "errors[",
                _ => return false,
            };
            field.path.starts_with(lists)
                && elements(exchange.etcd, lists) == elements(exchange.detcd, lists)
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
    differences: Vec<Difference>,
    hits: &mut Hits,
) -> Vec<Difference> {
    let explained = |difference: &Difference| {
        RULES.iter().find(|rule| (rule.covers)(&exchange, difference)).map(|rule| rule.id)
    };
    differences
        .into_iter()
        .filter(|difference| match explained(difference) {
            Some(id) => {
                *hits.entry(id).or_default() += 1;
                false
            }
            None => true,
        })
        .collect()
}
