//! Parses Go's double-quoted string literals, which the input of `txn` uses.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

/// Parses the double-quoted string at the start of `text`. Returns its unescaped content and the
/// remaining text, or `None` if the string is invalid.
pub(crate) fn quoted(text: &str) -> Option<(Vec<u8>, &str)> {
    let mut rest = text.strip_prefix('"')?;
    let mut inside = Vec::new();
    loop {
        let letter = rest.chars().next()?;
        rest = &rest[letter.len_utf8()..];
        match letter {
            '"' => return Some((inside, rest)),
            '\\' => rest = escape(rest, &mut inside)?,
            other => inside.extend(other.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
}

/// Decodes the escape after a backslash and returns the rest of the text.
fn escape<'a>(text: &'a str, out: &mut Vec<u8>) -> Option<&'a str> {
    let letter = text.chars().next()?;
    let rest = &text[letter.len_utf8()..];
    let simple = match letter {
        'a' => 0x07,
        'b' => 0x08,
        'f' => 0x0c,
        'n' => b'\n',
        'r' => b'\r',
        't' => b'\t',
        'v' => 0x0b,
        '\\' | '"' | '\'' => letter as u8,
        'x' => {
            out.push(u8::from_str_radix(digits(rest, 2, 16)?, 16).ok()?);
            return rest.get(2..);
        }
        '0'..='7' => {
            out.push(u8::from_str_radix(digits(text, 3, 8)?, 8).ok()?);
            return text.get(3..);
        }
        'u' | 'U' => {
            let count = if letter == 'u' { 4 } else { 8 };
            let code = u32::from_str_radix(digits(rest, count, 16)?, 16).ok()?;
            out.extend(char::from_u32(code)?.encode_utf8(&mut [0; 4]).bytes());
            return rest.get(count..);
        }
        _ => return None,
    };
    out.push(simple);
    Some(rest)
}

fn digits(text: &str, count: usize, radix: u32) -> Option<&str> {
    text.get(..count).filter(|digits| digits.chars().all(|digit| digit.is_digit(radix)))
}

/// Splits the line into words like etcdctl. A quote is special only at the start of a word, so
/// `{"a":1}` and `don't` need no escaping. Returns `None` for an unclosed quote.
pub(crate) fn words(line: &str) -> Option<Vec<OsString>> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while !rest.is_empty() {
        let word = if rest.starts_with('"') {
            let (inside, after) = quoted(rest)?;
            rest = after;
            inside
        } else if let Some(inside) = rest.strip_prefix('\'') {
            let (inside, after) = inside.split_once('\'')?;
            rest = after;
            inside.into()
        } else {
            let (word, after) = rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len()));
            rest = after;
            word.into()
        };
        words.push(OsString::from_vec(word));
        rest = rest.trim_start();
    }
    Some(words)
}

#[cfg(test)]
mod tests {
    use super::quoted;

    #[test]
    fn escapes_are_those_of_go() {
        for (text, expected) in [
            (r#""\x23""#, &b"#"[..]),
            (r#""\xff\0101""#, b"\xff\x081"),
            (r#""a\tb\"c\\""#, b"a\tb\"c\\"),
            (r#""\u00e9\U0001f600""#, "\u{e9}\u{1f600}".as_bytes()),
        ] {
            assert_eq!(quoted(text), Some((expected.to_vec(), "")), "{text}");
        }
        assert_eq!(quoted(r#""a" b"#), Some((b"a".to_vec(), " b")));
        for invalid in ["a", "\"a", r#""\q""#, r#""\x2""#, r#""\400""#, r#""\ud800""#] {
            assert_eq!(quoted(invalid), None, "{invalid}");
        }
    }
}
