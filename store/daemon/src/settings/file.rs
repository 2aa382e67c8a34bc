//! The configuration file: YAML with the names of the flags as keys.
//!
//! All values are read as strings, so `name: 007` is not a number and `name: on` is not a boolean.

use saphyr_parser::{Event, Parser, ScalarStyle, Span};

use super::{Source, table, value};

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

/// A value in the file.
struct Entry {
    /// The YAML keys that lead to the value, the outermost first.
    path: Vec<String>,
    text: String,
    line: usize,
}

/// Parses the content of the file at `path`.
pub(super) fn parse(path: &str, content: &[u8]) -> Source {
    let mut source = Source::default();
    let text = match std::str::from_utf8(content) {
        Ok(text) => text.strip_prefix('\u{feff}').unwrap_or(text),
        Err(_) => {
            source.problems.push(format!("{path} is not UTF-8 text; save it as UTF-8"));
            return source;
        }
    };
    let entries = match entries(text) {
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
    for Entry { path: keys, text, line } in entries {
        // These flags are only for the command line.
        let name = flag_name(&keys).filter(|name| name != "version" && name != "config-file");
        let Some(flag) = name.as_deref().and_then(table::find) else {
            unknown.push(keys.join("."));
            continue;
        };
        let origin = format!("{path}:{line}: {}", keys.join("."));
        if source.values.contains_key(flag.name()) {
            source.warnings.push(format!("{origin} replaces an earlier value"));
        }
        let text = if flag.is_number() { whole_number(&text).unwrap_or(text) } else { text };
        if flag.is_time() && text.parse::<u64>().is_ok() {
            // In the configuration file, etcd reads a duration as a number of nanoseconds.
            source.give(flag, &format!("{text}ns"), origin);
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

/// Returns all values of the first YAML document. Lists become comma-separated strings.
fn entries(text: &str) -> Result<Vec<Entry>, String> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut keys: Vec<String> = Vec::new();
    let (mut depth, mut is_key, mut list) = (0_usize, true, None::<Entry>);
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| error.to_string())?;
        match event {
            Event::MappingStart(..) if list.is_none() => {
                depth += 1;
                is_key = true;
            }
            Event::MappingEnd => {
                depth -= 1;
                keys.pop();
                is_key = true;
            }
            Event::SequenceStart(..) if list.is_none() && depth > 0 => {
                list = Some(Entry { path: keys.clone(), text: String::new(), line: line(span) });
            }
            Event::SequenceEnd => {
                entries.extend(list.take());
                keys.pop();
                is_key = true;
            }
            Event::Scalar(value, style, ..) => {
                let is_null = style == ScalarStyle::Plain && matches!(&*value, "" | "~" | "null");
                if let Some(list) = &mut list {
                    if !list.text.is_empty() {
                        list.text.push(',');
                    }
                    list.text.push_str(&value);
                } else if depth == 0 {
                    if !is_null {
                        return Err(format!("line {}: expected `key: value`", line(span)));
                    }
                } else if is_key {
                    // etcd's parser ignores case.
                    keys.push(value.to_lowercase());
                    is_key = false;
                } else {
                    if !is_null && !value.is_empty() {
                        let text = value.into_owned();
                        entries.push(Entry { path: keys.clone(), text, line: line(span) });
                    }
                    keys.pop();
                    is_key = true;
                }
            }
            Event::DocumentEnd => break,
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentStart(_) => {}
            Event::Alias(_) | Event::MappingStart(..) | Event::SequenceStart(..) => {
                return Err(format!(
                    "line {}: only plain values and lists are possible",
                    line(span)
                ));
            }
        }
    }
    Ok(entries)
}

/// Parses a boolean by the rules of YAML 1.1, which etcd uses.
fn switch(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "yes" | "y" | "on" => Some(true),
        "no" | "n" | "off" => Some(false),
        _ => value::switch(text),
    }
}

/// Converts a number such as `8.589934592e+09` to plain digits. Templates often print large
/// integers in this notation.
fn whole_number(text: &str) -> Option<String> {
    let number: f64 = text.replace('_', "").parse().ok()?;
    (number.fract() == 0.0 && number.abs() < 1e15).then(|| format!("{number:.0}"))
}

fn line(span: Span) -> usize {
    span.start.line()
}
