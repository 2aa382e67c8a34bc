//! `get --tree`: draws keys as a tree of their path segments.

use detcd_api::mvccpb::KeyValue;

use super::{arguments, get};
use crate::cli::{Get, Global};
use crate::failure::Result;
use crate::output::Say;
use crate::print::{Format, Style, readable, size};

/// At this depth, the rest of a key is one segment. This bounds the recursion.
const DEPTH_MAX: usize = 64;
const VALUE_COLUMNS: usize = 60;

pub(super) async fn run(
    get: &Get,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let conflicts = [
        ("--count-only", get.count_only),
        ("--hex", style.hex),
        ("--order", !get.order.is_empty()),
        ("--print-value-only", get.print_value_only),
        ("--sort-by", !get.sort_by.is_empty()),
        ("--write-out", style.format != Format::Simple),
    ];
    for (flag, is_set) in conflicts {
        arguments::exclusive("--tree", flag, is_set)?;
    }
    let mut get = get.clone();
    if get.arguments.is_empty() {
        get.arguments.push("".into());
    }
    get.prefix |= get.arguments.len() == 1 && !get.from_key;
    let found = get::read(get::request(&get)?, get.stream, global).await?;
    let mut tree = Tree { text: String::new(), has_values: !get.keys_only };
    tree.draw(&found.kvs, 0, 0, "");
    let more = if found.more { "; --limit hides more" } else { "" };
    say(format!("{}{}{more}\n", tree.text, readable::counted(found.kvs.len(), "key")).as_bytes());
    Ok(())
}

struct Tree {
    text: String,
    has_values: bool,
}

impl Tree {
    /// Draws sorted keys that share their first `offset` bytes.
    fn draw(&mut self, kvs: &[KeyValue], offset: usize, depth: usize, indent: &str) {
        let segment = |kv: &KeyValue| {
            let rest = kv.key.slice(offset..);
            let slash = rest.iter().position(|byte| *byte == b'/').filter(|_| depth < DEPTH_MAX);
            rest.slice(..slash.map_or(rest.len(), |at| at + 1))
        };
        let mut groups = kvs.chunk_by(|one, next| segment(one) == segment(next)).peekable();
        while let Some(group) = groups.next() {
            let (branch, trunk) = match (depth, groups.peek()) {
                (0, _) => ("", ""),
                (_, Some(_)) => ("├── ", "│   "),
                (_, None) => ("└── ", "    "),
            };
            let name = segment(&group[0]);
            let end = offset + name.len();
            let (own, below) =
                group.split_at(group.iter().take_while(|kv| kv.key.len() == end).count());
            let value = own.first().filter(|_| self.has_values).map(|kv| preview(&kv.value));
            self.text += &format!(
                "{indent}{branch}{}{}\n",
                readable::text(&name),
                value.unwrap_or_default()
            );
            self.draw(below, end, depth + 1, &format!("{indent}{trunk}"));
        }
    }
}

fn preview(value: &[u8]) -> String {
    let text = readable::text(value);
    match readable::clipped(&text, VALUE_COLUMNS) {
        short if short == text => format!(" = {text}"),
        short => format!(" = {short} ({})", size(value.len() as i64)),
    }
}
