//! Size limits for the parts of a page, in bytes of escaped output, so that browsers can show the page and CI systems
//! can store it.

use maud::Markup;

use super::{is_forbidden, without_controls};

/// The maximum size of a page. The limits below add up to less.
pub(super) const PAGE_MAX: usize = 1_000_000;
/// The size limit of each of the two timelines.
pub(super) const TIMELINE_MAX: usize = 240_000;
/// The size limit of the table of events around the finding.
pub(super) const DIAGNOSTICS_MAX: usize = 120_000;
/// The size limit of the log excerpt around the finding.
pub(super) const LOG_MAX: usize = 60_000;
pub(super) const SCRIPT_MAX: usize = 60_000;
pub(super) const TABLE_MAX: usize = 19_000;
/// The maximum number of further tables about the finding.
pub(super) const SECTIONS_MAX: usize = 3;
pub(super) const FINDINGS_MAX: usize = 80_000;
/// The size limit of one sentence or table cell.
pub(super) const SENTENCE_MAX: usize = 2_000;
/// The size limit of a tooltip in a timeline.
pub(super) const TITLE_MAX: usize = 400;

/// Checks at compile time that the size limits of all parts add up to less than `PAGE_MAX`. The 40,000 bytes are for
/// the text between the parts.
const _: () = assert!(
    FINDINGS_MAX
        + DIAGNOSTICS_MAX
        + 2 * TIMELINE_MAX
        + LOG_MAX
        + (5 + SECTIONS_MAX) * TABLE_MAX
        + SCRIPT_MAX
        + 40_000
        < PAGE_MAX
);

/// Truncates text to `bytes_max` bytes after escaping, with an ellipsis.
pub(super) fn fit(text: &str, bytes_max: usize) -> String {
    let mut used = 0;
    let mut end = 0;
    for (at, letter) in text.char_indices() {
        used += written(letter);
        if used > bytes_max {
            return without_controls(&text[..end]) + "\u{2026}";
        }
        // Reserves space for the ellipsis.
        if used + '\u{2026}'.len_utf8() <= bytes_max {
            end = at + letter.len_utf8();
        }
    }
    without_controls(text)
}

/// The number of bytes of a character after escaping.
fn written(letter: char) -> usize {
    match letter {
        '&' => 5,
        '<' | '>' => 4,
        '"' => 6,
        _ if is_forbidden(letter) => '\u{FFFD}'.len_utf8(),
        _ => letter.len_utf8(),
    }
}

/// The first `parts` that fit into `room` bytes together.
pub(super) fn fitting(parts: impl Iterator<Item = Markup>, room: usize) -> Vec<Markup> {
    let mut used = 0;
    let fits = |part: &Markup| {
        used += part.0.len();
        used <= room
    };
    parts.take_while(fits).collect()
}

/// Divides `room` bytes equally among parts that need `wanted` bytes each. If a part needs less than its share, the
/// surplus goes to the larger parts.
pub(super) fn shares(wanted: &[usize], room: usize) -> Vec<usize> {
    let mut order: Vec<usize> = (0..wanted.len()).collect();
    order.sort_by_key(|place| wanted[*place]);
    let mut shares = vec![0; wanted.len()];
    let (mut room, mut left) = (room, wanted.len());
    for place in order {
        shares[place] = wanted[place].min(room / left);
        room -= shares[place];
        left -= 1;
    }
    shares
}

#[cfg(test)]
mod tests {
    use maud::Render;

    use super::{fit, shares, without_controls};

    #[test]
    fn truncated_text_fits_the_limit_after_escaping() {
        for text in
            ["plain words", "\"\"\"\"\"\"\"\"\"\"\"\"", "a\u{0}\u{1b}<&'", "\u{20AC}\u{20AC}"]
        {
            for room in 3..90 {
                let escaped = fit(text, room).render().0;
                assert!(escaped.len() <= room, "{escaped:?} in {room}");
                assert_eq!(
                    without_controls(text).render().0.len() > room,
                    escaped.ends_with('\u{2026}')
                );
            }
        }
    }

    #[test]
    fn unused_shares_go_to_larger_parts() {
        assert_eq!(shares(&[10, 2, 100], 60), [10, 2, 48]);
        assert_eq!(shares(&[100, 100], 60), [30, 30]);
        assert_eq!(shares(&[], 60), [0; 0]);
    }
}
