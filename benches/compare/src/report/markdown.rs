//! The overview of a report as Markdown.

use super::printable;
use super::summary::{EXPLANATION, Summary, is_numeric};

pub(super) fn page(summary: &Summary<'_>) -> String {
    let mut page = format!("# detcd beside etcd\n\n{}\n\n{EXPLANATION}\n", summary.headline());
    for table in summary.tables() {
        page += &format!("\n## {}\n\n| {} |\n|", table.title, table.columns.join(" | "));
        page.extend(
            table.columns.iter().map(|name| if is_numeric(name) { "---:|" } else { "---|" }),
        );
        page.push('\n');
        for (cells, _) in &table.lines {
            let cells: Vec<_> = cells.iter().map(|cell| escape(cell)).collect();
            page += &format!("| {} |\n", cells.join(" | "));
        }
    }
    page
}

fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for letter in printable(text).chars() {
        if "\\`*_[]<>|&~".contains(letter) {
            escaped.push('\\');
        }
        escaped.push(letter);
    }
    escaped
}
