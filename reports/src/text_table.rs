//! Prints tables for terminals.

use crate::diagnostics::Table;
use crate::text::put;

/// Prints a table with columns as wide as their widest cell.
pub fn aligned(out: &mut String, table: &Table) {
    let lines: Vec<Vec<String>> =
        std::iter::once(&table.columns).chain(&table.rows).cloned().collect();
    wrapped(out, &lines, usize::MAX);
}

/// Prints a table below its title, unless it has no rows.
pub(crate) fn titled(out: &mut String, title: &str, table: &Table) {
    if !table.rows.is_empty() {
        put!(out, "\n{title}\n");
        aligned(out, table);
    }
}

/// Prints rows in columns of at most `letters_max` characters. Longer cells continue on the next line.
pub(crate) fn wrapped(out: &mut String, lines: &[Vec<String>], letters_max: usize) {
    let cells = |line: &Vec<String>| -> Vec<Vec<String>> {
        line.iter().map(|cell| wrap(cell, letters_max)).collect()
    };
    let lines: Vec<Vec<Vec<String>>> = lines.iter().map(cells).collect();
    let columns = lines.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| {
        let pieces = lines.iter().filter_map(|line| line.get(column)).flatten();
        pieces.map(|piece| piece.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..columns).map(width).collect();
    for line in &lines {
        let height = line.iter().map(Vec::len).max().unwrap_or(0);
        for row in 0..height {
            let pieces = line.iter().zip(&widths).map(|(cell, width)| {
                let piece = cell.get(row).map_or("", String::as_str);
                format!("{piece:<width$}")
            });
            put!(out, "  {}\n", pieces.collect::<Vec<_>>().join("  ").trim_end());
        }
    }
}

/// Breaks a cell into lines, between words if possible.
fn wrap(cell: &str, letters_max: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    if cell.chars().count() <= letters_max {
        return vec![cell.to_owned()];
    }
    for word in cell.split_whitespace() {
        let mut rest = word;
        while !rest.is_empty() {
            let line = lines.last_mut().expect("`lines` is never empty");
            let used = line.chars().count();
            let gap = usize::from(used > 0);
            if used + gap + rest.chars().count() <= letters_max {
                line.push_str(&" "[..gap]);
                line.push_str(rest);
                rest = "";
            } else if used > 0 {
                lines.push(String::new());
            } else {
                let (head, tail) = split(rest, letters_max);
                line.push_str(head);
                rest = tail;
            }
        }
    }
    lines
}

fn split(text: &str, letters: usize) -> (&str, &str) {
    let end = text.char_indices().nth(letters.max(1)).map_or(text.len(), |(end, _)| end);
    text.split_at(end)
}

#[cfg(test)]
mod tests {
    use super::wrap;

    #[test]
    fn cells_are_cut_between_words_or_where_a_word_is_too_long() {
        assert_eq!(wrap("short", 8), ["short"]);
        assert_eq!(wrap("get(k1) at member 2", 8), ["get(k1)", "at", "member 2"]);
        assert_eq!(wrap("0123456789abc d", 8), ["01234567", "89abc d"]);
        assert_eq!(wrap("", 8), [""]);
    }
}
