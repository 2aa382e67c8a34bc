//! Separates the words of a key or value from its ids, which differ between items and between runs.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use crate::key_range::shown;

const PATTERN_BYTES_MAX: usize = 120;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Shape {
    /// The text with a star for each id.
    pub(super) pattern: String,
    pub(super) ids: String,
}

impl Shape {
    pub(super) fn of(key: &[u8]) -> Self {
        Self::split(&shown(key), true)
    }

    /// In a value, an upper-case word is more likely a status than an id. A status may also come late in a long value.
    pub(super) fn of_value(value: &[u8]) -> String {
        let pattern = Self::split(&value.escape_ascii().to_string(), false).pattern;
        if pattern.len() <= PATTERN_BYTES_MAX {
            return pattern;
        }
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&pattern);
        format!("{}… {hash:x}", &pattern[..PATTERN_BYTES_MAX])
    }

    fn split(text: &str, has_upper_case_ids: bool) -> Self {
        let (mut pattern, mut ids) = (String::new(), String::new());
        let is_word = |byte: &u8| byte.is_ascii_alphanumeric();
        for token in text.as_bytes().chunk_by(|one, other| is_word(one) == is_word(other)) {
            let is_id = is_word(&token[0])
                && (token.iter().any(u8::is_ascii_digit)
                    || token.iter().all(u8::is_ascii_hexdigit)
                    || (has_upper_case_ids && !token.iter().any(u8::is_ascii_lowercase)));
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

    #[test]
    fn a_status_tells_values_apart_wherever_it_stands() {
        for words in [0, 100] {
            let shape = |end| Shape::of_value(format!("{}{end}", "word ".repeat(words)).as_bytes());
            assert_ne!(shape("PENDING"), shape("FAILED"));
            assert_eq!(shape("PENDING 1"), shape("PENDING 2"));
        }
    }
}
