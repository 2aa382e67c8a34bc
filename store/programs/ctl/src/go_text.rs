//! Go's string literals, which the input of `txn` uses, and its messages for invalid numbers.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;

/// Parses the double-quoted string at the start of `text`. Returns its unescaped content and the
/// remaining text, or `None` if the string is invalid.
pub(crate) fn quoted(text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let mut rest = text.strip_prefix(b"\"")?;
    let mut inside = Vec::new();
    loop {
        match *rest.split_off_first()? {
            b'"' => return Some((inside, rest)),
            b'\\' => rest = escape(rest, &mut inside)?,
            other => inside.push(other),
        }
    }
}

/// Decodes the escape after a backslash and returns the rest of the text.
fn escape<'a>(text: &'a [u8], out: &mut Vec<u8>) -> Option<&'a [u8]> {
    let (&letter, rest) = text.split_first()?;
    let simple = match letter {
        b'a' => 0x07,
        b'b' => 0x08,
        b'f' => 0x0c,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'v' => 0x0b,
        b'\\' | b'"' | b'\'' => letter,
        b'x' => {
            out.push(number(rest.get(..2)?, 16)?.try_into().ok()?);
            return rest.get(2..);
        }
        b'0'..=b'7' => {
            out.push(number(text.get(..3)?, 8)?.try_into().ok()?);
            return text.get(3..);
        }
        b'u' | b'U' => {
            let (digits, rest) = rest.split_at_checked(if letter == b'u' { 4 } else { 8 })?;
            out.extend(char::from_u32(number(digits, 16)?)?.encode_utf8(&mut [0; 4]).bytes());
            return Some(rest);
        }
        _ => return None,
    };
    out.push(simple);
    Some(rest)
}

fn number(digits: &[u8], radix: u32) -> Option<u32> {
    digits.iter().try_fold(0, |sum, digit| Some(sum * radix + char::from(*digit).to_digit(radix)?))
}

/// Go's message for a text that `function` of `strconv` has refused.
pub(crate) fn invalid_number(function: &str, text: &str, radix: u32) -> String {
    let digits = text.strip_prefix(['+', '-']).filter(|_| function == "ParseInt").unwrap_or(text);
    let is_number = !digits.is_empty() && digits.chars().all(|digit| digit.is_digit(radix));
    let reason = if is_number { "value out of range" } else { "invalid syntax" };
    format!("strconv.{function}: parsing \"{text}\": {reason}")
}

/// Returns the bytes before and after the first separator.
pub(crate) fn cut(text: &[u8], is_separator: impl Fn(&u8) -> bool) -> Option<(&[u8], &[u8])> {
    let mut parts = text.splitn(2, is_separator);
    parts.next().zip(parts.next())
}

/// Splits the line into words like etcdctl. A quote is special only at the start of a word, so
/// `{"a":1}` and `don't` need no escaping. Returns `None` for an unclosed quote.
pub(crate) fn words(line: &[u8]) -> Option<Vec<OsString>> {
    let mut words = Vec::new();
    let mut rest = line.trim_ascii_start();
    while !rest.is_empty() {
        let (word, after) = if rest.starts_with(b"\"") {
            quoted(rest)?
        } else if let Some(inside) = rest.strip_prefix(b"'") {
            let (inside, after) = cut(inside, |byte| *byte == b'\'')?;
            (inside.to_vec(), after)
        } else {
            let (word, after) = cut(rest, u8::is_ascii_whitespace).unwrap_or((rest, &[]));
            (word.to_vec(), after)
        };
        words.push(OsString::from_vec(word));
        rest = after.trim_ascii_start();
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
            assert_eq!(quoted(text.as_bytes()), Some((expected.to_vec(), &b""[..])), "{text}");
        }
        assert_eq!(quoted(br#""a" b"#), Some((b"a".to_vec(), &b" b"[..])));
        for invalid in ["a", "\"a", r#""\q""#, r#""\x2""#, r#""\400""#, r#""\ud800""#] {
            assert_eq!(quoted(invalid.as_bytes()), None, "{invalid}");
        }
    }
}
