//! HTML pages. Each page is one self-contained file.

mod chart;
mod failure;
mod index;
mod shapes;
mod size_limits;
mod stack;
mod timeline;

pub use self::failure::failure_page;
pub use self::index::index_page;

use maud::{DOCTYPE, Markup, PreEscaped, html};

use crate::record::Verdict;
use crate::text::grouped;

/// A whole HTML file. `style` is inserted without escaping, so it must not come from a user.
pub fn html_document(title: &str, style: &'static str, body: &Markup) -> String {
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                style { (PreEscaped(style)) }
            }
            body { main { (body) } }
        }
        "\n"
    };
    without_controls(&document.0)
}

fn page(title: &str, body: &Markup) -> String {
    html_document(title, include_str!("page.css"), body)
}

/// Replaces the characters that XML cannot represent. maud leaves them as they are.
pub(crate) fn without_controls(text: &str) -> String {
    text.replace(is_forbidden, "\u{FFFD}")
}

fn is_forbidden(letter: char) -> bool {
    matches!(letter, '\u{FFFE}' | '\u{FFFF}') || letter.is_control() && !"\t\n".contains(letter)
}

/// A coordinate with one decimal.
fn px(value: f64) -> String {
    format!("{value:.1}")
}

fn svg(width: f64, height: f64, label: &str, content: &Markup) -> Markup {
    let (width, height) = (format!("{width:.0}"), format!("{height:.0}"));
    html! {
        svg xmlns="http://www.w3.org/2000/svg" width=(width) height=(height)
            viewBox={ "0 0 " (width) " " (height) } role="img" aria-label=(label) { (content) }
    }
}

/// A table with its heading. `head` holds the cells of the first row.
fn titled_table(title: &str, head: &Markup, rows: &Markup) -> Markup {
    html! {
        h2 { (title) }
        .scroll { table { thead { tr { (head) } } tbody { (rows) } } }
    }
}

fn verdict_class(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Pass => "pass",
        Verdict::Violation => "violation",
        Verdict::Inconclusive => "inconclusive",
        Verdict::HarnessError => "harness",
    }
}

fn badge(verdict: Verdict) -> Markup {
    html! { span.badge.(verdict_class(verdict)) { (verdict) } }
}

fn left_out(count: usize, what: impl maud::Render) -> Markup {
    html! { @if count > 0 { p.faint { "Left out: " (what) " (" (grouped(count as u64)) ")." } } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_and_control_characters_do_not_survive() {
        let text = "<a href=\"x\">&\u{0}\u{1b}\u{FFFF}";
        let escaped = "&lt;a href=&quot;x&quot;&gt;&amp;\u{FFFD}\u{FFFD}\u{FFFD}";
        assert_eq!(page(text, &html! { p title=(text) { (text) } }).matches(escaped).count(), 3);
    }
}
