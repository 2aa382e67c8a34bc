//! Splits a script into lines.

/// The lines of a file as any editor saves it: with or without a byte order mark, and with LF, CRLF or CR.
pub fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.trim_start_matches('\u{feff}').lines().flat_map(|line| line.split('\r'))
}

#[cfg(test)]
mod tests {
    use super::lines;

    #[test]
    fn all_line_ends_give_the_same_line_numbers() {
        for text in ["a\n\nb", "a\r\n\r\nb\r\n", "a\r\rb", "\u{feff}a\r\r\nb"] {
            assert_eq!(Vec::from_iter(lines(text)), ["a", "", "b"], "{text:?}");
        }
    }
}
