//! Reads etcd's configuration file as flags.

use std::collections::BTreeMap;
use std::fs;

use super::yaml::{self, Content, Node};
use crate::Result;

const CLIENT_TLS: &str = "client-transport-security";

pub(super) fn read(path: &str) -> Result<BTreeMap<String, String>> {
    let mut values = BTreeMap::new();
    let Some(root) = yaml::parse(&fs::read(path)?)? else { return Ok(values) };
    for (name, node) in fields(&root)? {
        if name == CLIENT_TLS {
            values.extend(fields(node)?.into_iter().map(|(name, node)| (name, text(node))));
        } else {
            values.insert(name.trim_start_matches("experimental-").to_owned(), text(node));
        }
    }
    // The file has YAML's words for a boolean, and nanoseconds for a duration.
    values.entry("client-cert-auth".to_owned()).and_modify(|it| {
        *it = matches!(&*it.to_lowercase(), "true" | "yes" | "y" | "on").to_string();
    });
    if let Some(interval) = values.get_mut("watch-progress-notify-interval")
        && interval.parse::<u64>().is_ok()
    {
        interval.push_str("ns");
    }
    Ok(values)
}

fn fields(node: &Node) -> Result<Vec<(String, &Node)>> {
    match &node.content {
        Content::Null => Ok(Vec::new()),
        Content::Map(map) => {
            Ok(map.iter().map(|(key, it)| (key.to_lowercase(), &*it.value)).collect())
        }
        _ => Err(format!("line {}: expected `key: value`", node.line).into()),
    }
}

fn text(node: &Node) -> String {
    let scalar = |node: &Node| match &node.content {
        Content::Scalar(text) => text.clone(),
        _ => String::new(),
    };
    match &node.content {
        Content::List(items) => Vec::from_iter(items.iter().map(|it| scalar(it))).join(","),
        _ => scalar(node),
    }
}
