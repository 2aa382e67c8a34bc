//! The files of `export` and `import`.

mod json_lines;
mod text;
mod yaml;

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;

pub(crate) use self::json_lines::field as json_field;
use crate::failure::{Failure, Result};
use crate::print::readable;

const KEYS_MAX: usize = 5_000_000;
/// The line that a failed export appends to its output. It is invalid in both formats, so the truncated file cannot be
/// imported. With `--prune`, such an import would delete all keys that were not exported.
pub(crate) const INCOMPLETE: &str = "@ the export failed here";

pub(crate) type Entries = BTreeMap<Bytes, Bytes>;

#[derive(Debug, Clone, Copy)]
pub(crate) enum Format {
    JsonLines,
    Yaml,
}

impl Format {
    pub(crate) fn named(name: &str) -> Result<Self> {
        match name {
            "jsonl" => Ok(Self::JsonLines),
            "yaml" => Ok(Self::Yaml),
            _ => Err(Failure::arguments(format!("unknown format {name:?}; use yaml or jsonl"))),
        }
    }

    /// Detects the format from the first character after any comments and `---` lines. If those lines selected YAML, a
    /// JSON record after them would be imported as two keys named `key` and `value`.
    fn detect(text: &str) -> Self {
        let lines = text.lines().map(str::trim).filter(|line| !is_comment(line) && *line != "---");
        match lines.flat_map(str::chars).next() {
            Some('{' | '[') => Self::JsonLines,
            _ => Self::Yaml,
        }
    }

    /// The text for one key. A file is a sequence of these.
    pub(crate) fn entry(self, key: &[u8], value: &[u8]) -> String {
        match self {
            Self::JsonLines => json_lines::entry(key, value),
            Self::Yaml => yaml::entry(key, value),
        }
    }
}

/// Reads a file, or stdin for `-`.
pub(crate) fn read(path: &Path, format: Option<Format>) -> Result<Entries> {
    let entries = text::read(path).and_then(|text| parse(&text, format));
    entries.map_err(|problem| {
        Failure::input(readable::escaped(&format!("{}: {problem}", path.display())))
    })
}

fn parse(text: &str, format: Option<Format>) -> Result<Entries, String> {
    if text.lines().any(|line| line == INCOMPLETE) {
        return Err("the export that wrote this file failed; export again".to_owned());
    }
    if text.starts_with("```") {
        return Err("line 1: remove the Markdown code fence".to_owned());
    }
    match format.unwrap_or_else(|| Format::detect(text)) {
        Format::JsonLines => json_lines::parse(text),
        Format::Yaml => yaml::parse(text),
    }
}

fn is_comment(line: &str) -> bool {
    line.starts_with('#') || line.starts_with("// ")
}

fn insert(entries: &mut Entries, key: Bytes, value: Bytes) -> Result<(), String> {
    if key.is_empty() {
        return Err("the key is empty".to_owned());
    }
    if entries.len() == KEYS_MAX {
        return Err(format!("the file has more than {KEYS_MAX} keys; split it by prefix"));
    }
    match entries.insert(key.clone(), value) {
        None => Ok(()),
        Some(_) => Err(format!("the key {} occurs twice; remove one", readable::text(&key))),
    }
}

fn decode_base64(text: &str) -> Result<Bytes, String> {
    let digits: String = text.split_ascii_whitespace().collect();
    STANDARD.decode(digits).map(Bytes::from).map_err(|error| format!("invalid base64: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_round_trip(bytes: &[u8]) {
        for format in [Format::JsonLines, Format::Yaml] {
            let key = if bytes.is_empty() { b"empty" } else { bytes };
            let text = format.entry(key, bytes) + &format.entry(b"last", bytes);
            let expected = [key, b"last"].map(|key| (key.to_vec().into(), bytes.to_vec().into()));
            assert_eq!(parse(&text, None), Ok(Entries::from(expected)), "{text}");
        }
    }

    #[test]
    fn any_bytes_survive_both_formats() {
        let pieces = "|a|/| |\n|a\n|\r|\t|:|#|\"|\\|---|{|null|\0|\u{85}|\u{a0}|\u{feff}|😀";
        let pieces: Vec<&str> = pieces.split('|').collect();
        for first in &pieces {
            for second in &pieces {
                for third in &pieces[..10] {
                    assert_round_trip(format!("{first}{second}{third}").as_bytes());
                }
            }
        }
        for bytes in [&[0xff][..], &[0xff; 2000], &[b'k'; 2000]] {
            assert_round_trip(bytes);
        }
    }

    #[test]
    fn yaml_scalars_keep_their_spelling() {
        let entries =
            parse("---\r\n# c\r\na: 007\r\n\r\nb: 1.10 # c\r\nc: |\r\n  no\r\n", None).unwrap();
        assert_eq!(entries.into_values().collect::<Vec<_>>(), ["007", "1.10", "no\n"]);
        assert_eq!(Format::Yaml.entry(b"No", b"1.10"), "\"No\": \"1.10\"\n");
    }

    #[test]
    fn errors_name_the_line_and_the_cause() {
        for (text, expected) in [
            ("a: 1\na: 2", "line 2: the key a occurs twice"),
            ("a: 1\nb:\nc: 2", "line 2: null is not"),
            ("a:\n  b: 1", "line 1: nested"),
            ("a: &x 1\nb: *x", "line 2: aliases"),
            ("a: !vault x", "line 1: the only supported tags"),
            ("a: !!binary '?'", "line 1: invalid base64"),
            ("'': 1", "line 1: the key is empty"),
            ("a=1", "line 1: expected `key: value`"),
            ("\n{\"key\":\"a\"}", "line 2: give either value or value_base64"),
            (r#"{"key":"a","value":1}"#, "line 1: invalid type"),
            (r#"{"key":"a","value":"","ttl":1}"#, "line 1: unknown field"),
            (r#"["a",null,"b",null]"#, "line 1: an array"),
            ("# c\n{\"key\":\"a\",\"value\":\"b\"}", "line 1: JSON has no comments"),
            ("// c\n{}", "line 1: JSON has no comments"),
            ("---\n{\"key\":\"a\",\"value\":\"b\"}", "line 1: each line"),
            ("{\"key\":\"a\",\"value\":\"b\"}\r\n\r\n\r{}", "line 4: give either"),
            ("```yaml\na: 1\n```", "line 1: remove the Markdown"),
        ] {
            let problem = parse(text, None).unwrap_err();
            assert!(problem.starts_with(expected), "{text}: {problem}");
        }
    }
}
