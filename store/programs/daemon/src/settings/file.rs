//! The configuration file: YAML with the names of the flags as keys.
//!
//! All values are read as strings, so `name: 007` is not a number and `name: on` is not a boolean.

use std::rc::Rc;

use detcd_ctl::cli::parse_boolean;
use detcd_node::config::parse_integer;

use super::yaml::{self, Content, Field, Node};
use super::{Source, table};

/// Maps nested YAML keys to flags, as `(section, key, flag)`. A key of `*` matches any key, which
/// then replaces the `*` in the flag.
const SECTIONS: &[(&str, &str, &str)] = &[
    ("client-transport-security", "allowed-hostname", "client-cert-allowed-hostname"),
    ("client-transport-security", "allowed-cn", "client-cert-allowed-cn"),
    ("client-transport-security", "*", "*"),
    ("peer-transport-security", "client-cert-auth", "peer-client-cert-auth"),
    ("peer-transport-security", "allowed-cn", "peer-cert-allowed-cn"),
    ("peer-transport-security", "allowed-hostname", "peer-cert-allowed-hostname"),
    ("peer-transport-security", "*", "peer-*"),
    ("discovery-config", "username", "discovery-user"),
    ("discovery-config", "*", "discovery-*"),
    ("socket-options", "*", "socket-*"),
];

/// The deepest setting is `discovery-config.client.auth.username`.
const DEPTH_MAX: usize = 4;

/// A value in the file.
struct Entry {
    /// The YAML keys that lead to the value, the outermost first.
    path: Vec<String>,
    text: String,
    line: u64,
    is_repeated: bool,
}

/// Parses the content of the file at `path`.
pub(super) fn parse(path: &str, content: &[u8]) -> Source {
    let mut source = Source::default();
    let entries = match entries(content) {
        Ok(entries) => entries,
        Err(problem) => {
            source.problems.push(format!("{path}: {problem}"));
            return source;
        }
    };
    if entries.is_empty() {
        source.warnings.push(format!("{path} contains no settings, so the defaults apply"));
    }
    let mut unknown = Vec::new();
    for Entry { path: keys, text, line, is_repeated } in entries {
        // These flags are only for the command line.
        let name = flag_name(&keys).filter(|name| name != "version" && name != "config-file");
        let Some(flag) = name.as_deref().and_then(table::find) else {
            unknown.extend((!text.is_empty()).then(|| keys.join(".")));
            continue;
        };
        let origin = format!("{path}:{line}: {}", keys.join("."));
        // An empty text means the default, except for the token, from which the ids are derived.
        if text.is_empty() && flag.name() != "initial-cluster-token" {
            continue;
        }
        if is_repeated || source.values.contains_key(flag.name()) {
            source.warnings.push(format!("{origin} replaces an earlier value"));
        }
        let text = if flag.is_number() { whole_number(&text).unwrap_or(text) } else { text };
        if let Some(nanos) = whole_number(&text).filter(|_| flag.is_time()) {
            // In the configuration file, etcd reads a duration as a number of nanoseconds.
            source.give(flag, &format!("{nanos}ns"), origin);
        } else if !flag.is_switch() {
            source.give(flag, &text, origin);
        } else if let Some(value) = switch(&text) {
            source.give(flag, &value.to_string(), origin);
        } else {
            source.problems.push(format!("{origin}: {text:?} is neither true nor false"));
        }
    }
    if !unknown.is_empty() {
        // Only warn, because files written for old releases contain keys that no longer exist.
        source.warnings.push(format!("{path}: unknown keys are ignored: {}", unknown.join(", ")));
    }
    source
}

fn flag_name(keys: &[String]) -> Option<String> {
    match keys {
        [key] => Some(key.clone()),
        [section, key] => {
            let matches = |(in_section, of, _): &&(&str, &str, &str)| {
                in_section == section && (of == key || *of == "*")
            };
            let (_, _, flag) = SECTIONS.iter().find(matches)?;
            Some(flag.replace('*', key))
        }
        // etcd nests most discovery settings in the subsections `client`, `secure` and `auth`.
        [section, .., key] if section == "discovery-config" && key != "token" => {
            flag_name(&[section.clone(), key.clone()])
        }
        _ => None,
    }
}

/// Returns all values in the order of their lines. Lists become comma-separated strings.
fn entries(content: &[u8]) -> Result<Vec<Entry>, String> {
    let mut entries = Vec::new();
    match yaml::parse(content)?.as_deref() {
        None | Some(Node { content: Content::Null, .. }) => {}
        Some(root @ Node { content: Content::Map(_), .. }) => {
            collect(root, &[], false, &mut entries)?;
        }
        Some(Node { line, .. }) => return Err(format!("line {line}: expected `key: value`")),
    }
    entries.sort_by_key(|entry| entry.line);
    Ok(entries)
}

fn collect(
    node: &Node,
    path: &[String],
    is_repeated: bool,
    entries: &mut Vec<Entry>,
) -> Result<(), String> {
    let is_section = |first: &String| SECTIONS.iter().any(|(section, ..)| section == first);
    let text = match &node.content {
        Content::Null => return Ok(()),
        Content::Scalar(text) => Some(text.clone()),
        Content::List(items) => joined(items),
        Content::Map(fields) if path.first().is_none_or(is_section) && path.len() < DEPTH_MAX => {
            return fields.iter().try_for_each(|(key, Field { value, is_repeated: again })| {
                // etcd's parser ignores case.
                let path = [path, &[key.to_lowercase()]].concat();
                collect(value, &path, is_repeated || *again, entries)
            });
        }
        Content::Map(fields) => fields.is_empty().then(String::new),
    };
    let line = node.line;
    if text.is_none() && flag_name(path).as_deref().and_then(table::find).is_some() {
        return Err(format!("line {line}: only plain values and lists are possible"));
    }
    let text = text.unwrap_or_else(|| "a nested value".to_owned());
    entries.push(Entry { path: path.to_vec(), text, line, is_repeated });
    Ok(())
}

/// `None` if an item is a list or a map.
fn joined(items: &[Rc<Node>]) -> Option<String> {
    let texts = items.iter().filter_map(|item| match &item.content {
        Content::Null => None,
        Content::Scalar(text) => Some(Some(text.as_str())),
        Content::List(_) | Content::Map(_) => Some(None),
    });
    Some(texts.collect::<Option<Vec<_>>>()?.join(","))
}

/// Parses a boolean by the rules of YAML 1.1, which etcd uses.
fn switch(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "yes" | "y" | "on" => Some(true),
        "no" | "n" | "off" => Some(false),
        _ => parse_boolean(text),
    }
}

/// Converts a number such as `0x10` or `8.589934592e+09` to plain digits. Templates often print large integers in the
/// latter notation.
fn whole_number(text: &str) -> Option<String> {
    let text = text.replace('_', "");
    if let Some(number) = parse_integer::<i128>(&text) {
        return Some(number.to_string());
    }
    // Like etcd, use the shortest digits that denote the float.
    let number: f64 = text.parse().ok()?;
    (number.fract() == 0.0).then(|| number.to_string())
}
