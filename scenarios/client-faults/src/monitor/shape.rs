//! Separates the words of a key or value from its ids, which differ between items and between runs.

use crate::key_range::shown;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Shape {
    /// The text with a star for each id.
    pub(super) pattern: String,
    pub(super) ids: String,
}

impl Shape {
    pub(super) fn of(bytes: &[u8]) -> Self {
        let (text, mut pattern, mut ids) = (shown(bytes), String::new(), String::new());
        let is_word = |byte: &u8| byte.is_ascii_alphanumeric();
        for token in text.as_bytes().chunk_by(|one, other| is_word(one) == is_word(other)) {
            let is_id = is_word(&token[0])
                && (token.iter().any(u8::is_ascii_digit)
                    || token.iter().all(u8::is_ascii_hexdigit)
                    || !token.iter().any(u8::is_ascii_lowercase));
            let token = String::from_utf8_lossy(token);
            if !is_id {
                pattern += &token;
                continue;
            }
            // A UUID, a time or a list gets one star.
            let joined = pattern.trim_end_matches(['-', '_', '.', ',', ':']);
            pattern.truncate(joined.strip_suffix('*').map_or(pattern.len(), str::len));
            pattern.push('*');
            ids.extend([&token, " "]);
        }
        Self { pattern, ids }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_become_stars() {
        for (text, pattern, ids) in [
            ("/jobs/last", "/jobs/last", ""),
            ("/jobs/job-17/QWERTY", "/jobs/job-*/*", "17 QWERTY "),
            ("/runs/12ab-face-7", "/runs/*", "12ab face 7 "),
        ] {
            let wanted = Shape { pattern: pattern.to_owned(), ids: ids.to_owned() };
            assert_eq!(Shape::of(text.as_bytes()), wanted);
        }
    }
}
