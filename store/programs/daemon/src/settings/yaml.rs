//! Reads the first document of a YAML file as etcd's parser does: YAML 1.1 with anchors, aliases and merge keys.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use libyaml_safer::{Event, EventData, Parser, ScalarStyle};

/// Bounds the recursion.
const DEPTH_MAX: usize = 64;
const STRING: &str = "tag:yaml.org,2002:str";
const BINARY: &str = "tag:yaml.org,2002:binary";

#[derive(Debug)]
pub(super) struct Node {
    pub(super) line: u64,
    pub(super) content: Content,
}

#[derive(Debug)]
pub(super) enum Content {
    Null,
    Scalar(String),
    List(Vec<Rc<Node>>),
    Map(BTreeMap<String, Field>),
}

#[derive(Debug, Clone)]
pub(super) struct Field {
    pub(super) value: Rc<Node>,
    /// Whether the map has the key more than once. The last value counts.
    pub(super) is_repeated: bool,
}

/// `None` if the file has no document.
pub(super) fn parse(content: &[u8]) -> Result<Option<Rc<Node>>, String> {
    // libyaml-safer panics on some malformed texts, such as a tag before a comma. A reload must survive them.
    let parsed = std::panic::catch_unwind(|| document(content));
    parsed.unwrap_or_else(|_| Err("the file is not valid YAML".to_owned()))
}

fn document(content: &[u8]) -> Result<Option<Rc<Node>>, String> {
    let text = decoded(content).ok_or("the file is neither UTF-8 nor UTF-16; save it as UTF-8")?;
    // libyaml-safer panics at the end of some texts that lack a final line break.
    let added_break = (!text.ends_with('\n')).then_some(text.len() as u64);
    let text = if added_break.is_some() { text + "\n" } else { text };
    let mut parser = Parser::new();
    parser.set_input(text.as_bytes());
    let mut reader = Reader { text: &text, parser, anchors: BTreeMap::new(), added_break };
    loop {
        match reader.event()?.data {
            EventData::DocumentStart { .. } => break,
            EventData::StreamEnd => return Ok(None),
            _ => {}
        }
    }
    reader.node(DEPTH_MAX)
}

/// Names a mistake that an editor does not show.
fn hint(line: &str) -> &'static str {
    match line.trim_start_matches(' ') {
        rest if rest.starts_with('\t') => "; indent with spaces, not tabs",
        rest if rest.contains('\u{a0}') => "; replace the no-break space with a space",
        _ => "",
    }
}

fn decoded(content: &[u8]) -> Option<String> {
    let utf_16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    match content {
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8(rest.to_vec()).ok(),
    }
}

struct Reader<'a> {
    text: &'a str,
    parser: Parser<&'a [u8]>,
    anchors: BTreeMap<String, Rc<Node>>,
    /// The offset of the final line break, if the file does not have it.
    added_break: Option<u64>,
}

impl Reader<'_> {
    fn event(&mut self) -> Result<Event, String> {
        self.parser.parse().map_err(|error| match error.problem_mark() {
            Some(mark) => {
                let line = self.text.lines().nth(mark.line as usize).unwrap_or_default();
                format!("line {}: {}{}", mark.line + 1, error.problem(), hint(line))
            }
            None => error.to_string(),
        })
    }

    /// `None` at the end of a list or map.
    fn node(&mut self, depth: usize) -> Result<Option<Rc<Node>>, String> {
        let Event { data, start_mark, end_mark, .. } = self.event()?;
        let line = start_mark.line + 1;
        let problem = |text: &str| format!("line {line}: {text}");
        let depth = depth.checked_sub(1).ok_or_else(|| problem("the nesting is too deep"))?;
        let (anchor, content) = match data {
            EventData::Alias { anchor } => {
                let node = self.anchors.get(&anchor).cloned();
                return node.map(Some).ok_or_else(|| problem(&format!("unknown anchor {anchor}")));
            }
            EventData::Scalar { anchor, tag, mut value, style, .. } => {
                let is_block = matches!(style, ScalarStyle::Literal | ScalarStyle::Folded);
                if is_block && self.added_break.is_some_and(|at| at < end_mark.index) {
                    value.truncate(value.strip_suffix('\n').unwrap_or(&value).len());
                }
                let content = scalar(value, tag.as_deref(), style);
                (anchor, content.ok_or_else(|| problem("!!binary needs text in base64"))?)
            }
            EventData::SequenceStart { anchor, .. } => {
                let items = std::iter::from_fn(|| self.node(depth).transpose());
                (anchor, Content::List(items.collect::<Result<_, _>>()?))
            }
            EventData::MappingStart { anchor, .. } => (anchor, Content::Map(self.map(depth)?)),
            _ => return Ok(None),
        };
        let node = Rc::new(Node { line, content });
        self.anchors.extend(anchor.map(|anchor| (anchor, Rc::clone(&node))));
        Ok(Some(node))
    }

    fn map(&mut self, depth: usize) -> Result<BTreeMap<String, Field>, String> {
        let (mut fields, mut own) = (BTreeMap::new(), BTreeSet::new());
        while let Some(key) = self.node(depth)?
            && let Some(value) = self.node(depth)?
        {
            match &key.content {
                Content::Scalar(name) if name == "<<" => merge(&mut fields, &value)?,
                Content::Scalar(name) => {
                    let is_repeated = !own.insert(name.clone());
                    fields.insert(name.clone(), Field { value, is_repeated });
                }
                _ => return Err(format!("line {}: expected `key: value`", key.line)),
            }
        }
        Ok(fields)
    }
}

/// As in etcd, merged values replace those that stand above the merge key, and the first map of a list wins.
fn merge(fields: &mut BTreeMap<String, Field>, source: &Rc<Node>) -> Result<(), String> {
    let maps = match &source.content {
        Content::List(maps) => maps.as_slice(),
        _ => std::slice::from_ref(source),
    };
    for map in maps.iter().rev() {
        let Content::Map(merged) = &map.content else {
            return Err(format!("line {}: `<<` needs a map or a list of maps", map.line));
        };
        fields.extend(merged.clone());
    }
    Ok(())
}

fn scalar(value: String, tag: Option<&str>, style: ScalarStyle) -> Option<Content> {
    let is_text = tag.map_or(style != ScalarStyle::Plain, |tag| tag == STRING);
    Some(match value.as_str() {
        _ if tag == Some(BINARY) => {
            let bytes = BASE64_STANDARD.decode(value.replace(['\r', '\n'], "")).ok()?;
            Content::Scalar(String::from_utf8(bytes).ok()?)
        }
        "" | "~" | "null" | "Null" | "NULL" if !is_text => Content::Null,
        _ => Content::Scalar(value),
    })
}
