//! Formats keys and values for display. Control characters are escaped, so that the terminal does not interpret them.

use detcd_telemetry::printable;
pub(crate) use detcd_telemetry::printable::is_unprintable;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// Returns ordinary text unchanged, and quotes everything else. Different inputs give different results.
pub(crate) fn text(bytes: &[u8]) -> String {
    let plain = str::from_utf8(bytes).ok().filter(|text| {
        !(text.is_empty()
            || text.starts_with('"')
            || text.ends_with(' ')
            || text.contains(is_unprintable))
    });
    plain.map_or_else(|| quoted(bytes), str::to_owned)
}

/// Text in double quotes. For UTF-8, the escapes are valid in both Go and YAML.
pub(crate) fn quoted(bytes: &[u8]) -> String {
    escaped(&super::quoted(bytes))
}

/// Replaces each unprintable character with its code.
pub(crate) fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for letter in text.chars() {
        match u32::from(letter) {
            _ if !is_unprintable(letter) => safe.push(letter),
            code @ ..=0xffff => safe += &format!("\\u{code:04x}"),
            code => safe += &format!("\\U{code:08x}"),
        }
    }
    safe
}

/// One line of JSON. serde alone would leave some control codes unescaped.
pub(crate) fn json_line(value: &serde_json::Value) -> String {
    printable::json(&value.to_string()) + "\n"
}

/// Shortens the text to at most `columns` of a terminal.
pub(crate) fn clipped(text: &str, columns: usize) -> String {
    if text.width() <= columns {
        return text.to_owned();
    }
    let mut used = 0;
    let fits = |letter: &char| {
        used += letter.width().unwrap_or(0);
        used < columns
    };
    text.chars().take_while(fits).chain(['…']).collect()
}

/// A number with its noun, such as `1 key` or `2 keys`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

pub(crate) fn latency(seconds: f64) -> String {
    match seconds * 1e3 {
        millis @ ..10.0 => format!("{millis:.1} ms"),
        millis @ ..1000.0 => format!("{millis:.0} ms"),
        _ => format!("{seconds:.1} s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_bytes_cannot_control_the_terminal() {
        assert_eq!(text("é \"a\"".as_bytes()), "é \"a\"");
        assert_eq!(text(b"\x1b[2J\xff"), r#""\x1b[2J\xff""#);
        assert_eq!(text("\u{9b}\u{202e}".as_bytes()), r#""\u009b\u202e""#);
        assert_eq!(text("\u{ad}\u{e0041}".as_bytes()), r#""\u00ad\U000e0041""#);
    }

    #[test]
    fn wide_characters_take_two_columns() {
        assert_eq!([4, 5, 6].map(|columns| clipped("日本語", columns)), ["日…", "日本…", "日本語"]);
    }
}
