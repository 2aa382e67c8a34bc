//! A tokenizer for JSON text whose syntax has already been validated.

use serde::de::IgnoredAny;

const SPACE: [char; 4] = [' ', '\t', '\r', '\n'];

pub(super) struct Cursor<'a> {
    text: &'a str,
    at: usize,
}

/// A brace, a bracket, or a scalar value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Token<'a> {
    pub(super) text: &'a str,
    at: usize,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    fn rest(&mut self) -> &'a str {
        let rest = self.text[self.at..].trim_start_matches(SPACE);
        self.at = self.text.len() - rest.len();
        rest
    }

    /// Consumes the next character if it is `expected`.
    pub(super) fn take(&mut self, expected: char) -> bool {
        let is_next = self.rest().starts_with(expected);
        if is_next {
            self.at += expected.len_utf8();
        }
        is_next
    }

    /// Consumes the next value if it is `null`.
    pub(super) fn take_null(&mut self) -> bool {
        let is_next = self.rest().starts_with("null");
        if is_next {
            self.skip();
        }
        is_next
    }

    /// Skips the next value, including nested values.
    pub(super) fn skip(&mut self) {
        let mut values = serde_json::Deserializer::from_str(self.rest()).into_iter::<IgnoredAny>();
        values.next();
        self.at += values.byte_offset();
    }

    pub(super) fn token(&mut self) -> Token<'a> {
        let (rest, at) = (self.rest(), self.at);
        if rest.starts_with(['{', '[']) {
            self.at += 1;
        } else {
            self.skip();
        }
        Token { text: &self.text[at..self.at], at }
    }

    /// The position of a token as etcd reports it, such as `line 1:8`.
    pub(super) fn position(&self, token: Token<'_>) -> String {
        let before = &self.text[..token.at];
        let line = before.matches('\n').count() + 1;
        let column = before.chars().rev().take_while(|character| *character != '\n').count() + 1;
        format!("line {line}:{column}")
    }
}
