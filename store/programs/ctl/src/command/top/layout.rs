//! Turns a frame into lines of text.

use unicode_width::UnicodeWidthStr as _;

use super::frame::{Frame, MemberRow, Order, PrefixRow};
use super::screen::Size;
use crate::print::readable::{clipped, escaped, latency};
use crate::print::size;

/// The headings and widths of the columns after the name. The widths are fixed, so that columns do not shift between
/// refreshes.
const MEMBER: [(&str, usize); 8] = [
    ("ROLE", 8),
    ("LAG", 6),
    ("READ", 7),
    ("FSYNC", 7),
    ("DB", 7),
    ("WATCHERS", 9),
    ("READS/S", 8),
    ("WRITES/S", 9),
];
const PREFIX: [(&str, usize); 5] =
    [("KEYS", 8), ("BYTES", 7), ("WATCHERS", 9), ("READS/S", 8), ("WRITES/S", 9)];
const USUAL_COLUMNS: usize = 80;
const NAME_COLUMNS_MIN: usize = 8;

struct Line {
    text: String,
    is_head: bool,
}

impl From<String> for Line {
    fn from(text: String) -> Self {
        Self { text, is_head: false }
    }
}

/// The whole frame and an empty line, without terminal codes.
pub(super) fn plain(frame: &Frame) -> String {
    lines(frame, usize::MAX).into_iter().map(|line| line.text + "\n").collect::<String>() + "\n"
}

/// Renders the frame as exactly `size.rows` lines, clipped to the terminal's width. The last line is the footer.
pub(super) fn fitted(frame: &Frame, order: Order, size: Size) -> Vec<String> {
    let (mut lines, room) = (lines(frame, size.columns), size.rows - 1);
    let mut footer = "q quit".to_owned();
    if frame.prefixes.is_some() {
        footer += &format!("   s sort (by {})", order.name());
    }
    if lines.len() > room {
        footer += &format!("   {} more below", lines.len() - room);
    }
    lines.resize_with(room, || String::new().into());
    lines.push(footer.into());
    let styled = |line: &Line| match clipped(&line.text, size.columns) {
        text if line.is_head => format!("\x1b[7m{text}\x1b[m"),
        text => text,
    };
    lines.iter().map(styled).collect()
}

fn lines(frame: &Frame, columns_max: usize) -> Vec<Line> {
    let names = frame.members.iter().map(|row| row.name.width() + width(&MEMBER));
    let prefixes = frame.prefixes.iter().flatten().map(|row| row.prefix.width() + width(&PREFIX));
    let columns = names.chain(prefixes).fold(USUAL_COLUMNS, usize::max).min(columns_max);
    let mut lines = vec![title(frame).into()];
    lines.extend(table("MEMBER", &MEMBER, frame.members.iter().map(member_cells), columns));
    lines.extend(frame.notes.iter().map(|note| Line::from(format!("! {}", escaped(note)))));
    if let Some(rows) = &frame.prefixes {
        lines.extend(table("PREFIX", &PREFIX, rows.iter().map(prefix_cells), columns));
    }
    lines
}

fn title(frame: &Frame) -> String {
    let up = frame.members.iter().filter(|row| row.lag.is_some()).count();
    let (all, revision, term) = (frame.members.len(), number(frame.revision), number(frame.term));
    let title = format!("members {up}/{all}   revision {revision}   term {term}");
    let Some(rows) = frame.prefixes.as_ref().filter(|rows| !rows.is_empty()) else { return title };
    let keys = number(rows.iter().map(|row| row.keys).sum::<Option<i64>>());
    format!("{title}   keys {keys}   bytes {}", cell(rows.iter().map(|row| row.bytes).sum(), size))
}

fn width(heads: &[(&str, usize)]) -> usize {
    heads.iter().map(|(_, width)| width + 1).sum()
}

fn table<'a, const N: usize>(
    title: &str,
    heads: &[(&str, usize); N],
    rows: impl Iterator<Item = (&'a str, [String; N])>,
    columns: usize,
) -> Vec<Line> {
    let room = columns.saturating_sub(width(heads)).max(NAME_COLUMNS_MIN);
    let line = |name: &str, cells: [String; N]| {
        let name = tail(name, room);
        let padding = " ".repeat(room.saturating_sub(name.width()));
        let cells = cells.iter().zip(heads).map(|(cell, (_, width))| format!(" {cell:>width$}"));
        [name, padding].into_iter().chain(cells).collect::<String>()
    };
    let head = Line { text: line(title, heads.map(|(head, _)| head.to_owned())), is_head: true };
    [String::new().into(), head]
        .into_iter()
        .chain(rows.map(|(name, cells)| line(name, cells).into()))
        .collect()
}

/// Keeps the end of a long name, because members and prefixes tend to differ there.
fn tail(name: &str, columns: usize) -> String {
    clipped(&name.chars().rev().collect::<String>(), columns).chars().rev().collect()
}

fn member_cells(row: &MemberRow) -> (&str, [String; 8]) {
    let cells = [
        row.role.to_owned(),
        number(row.lag),
        cell(row.read_seconds, latency),
        cell(row.fsync_p99_seconds, latency),
        cell(row.db_bytes, size),
        number(row.watchers),
        cell(row.reads_per_second, rate),
        cell(row.writes_per_second, rate),
    ];
    (&row.name, cells)
}

fn prefix_cells(row: &PrefixRow) -> (&str, [String; 5]) {
    let [reads, writes] = [row.reads_per_second, row.writes_per_second].map(|it| cell(it, rate));
    (&row.prefix, [number(row.keys), cell(row.bytes, size), number(row.watchers), reads, writes])
}

fn cell<T>(value: Option<T>, text: impl Fn(T) -> String) -> String {
    value.map_or_else(|| "-".to_owned(), text)
}

fn number(value: Option<impl ToString>) -> String {
    cell(value, |value| value.to_string())
}

fn rate(value: f64) -> String {
    if value > 0.0 && value < 10.0 { format!("{value:.1}") } else { format!("{value:.0}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_fits_every_terminal() {
        let row = PrefixRow { prefix: "日本/".repeat(30), keys: Some(7), ..PrefixRow::default() };
        let frame = Frame {
            prefixes: Some(vec![row; 30]),
            notes: vec!["\x1b[2J".into()],
            ..Frame::default()
        };
        let at =
            |columns, rows| fitted(&frame, Order::named("keys").unwrap(), Size { columns, rows });
        for (columns, rows) in [(1, 1), (40, 10), (80, 24), (300, 90)] {
            assert_eq!(at(columns, rows).len(), rows);
            for line in at(columns, rows) {
                let line = line.replace("\x1b[7m", "").replace("\x1b[m", "");
                assert!(line.width() <= columns && !line.contains('\x1b'), "{line:?}");
            }
        }
        assert!(at(80, 24)[6].contains(" 7 "));
        assert_eq!(at(80, 24)[23], "q quit   s sort (by keys)   13 more below");
    }
}
