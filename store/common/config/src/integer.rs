//! Integers as Go reads them in flags and YAML files.

/// Parses an integer such as `12`, `1_000`, `0x1f`, `0o17` or `0b11`. As in Go, a leading zero means octal.
pub fn parse<N: TryFrom<i128>>(text: &str) -> Option<N> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text).to_ascii_lowercase();
    let (radix, digits) = match unsigned.split_at_checked(2) {
        Some(("0x", digits)) => (16, digits),
        Some(("0o", digits)) => (8, digits),
        Some(("0b", digits)) => (2, digits),
        _ if unsigned.starts_with('0') => (8, unsigned.as_str()),
        _ => (10, unsigned.as_str()),
    };
    if unsigned.split('_').any(str::is_empty) || digits.contains(['+', '-']) {
        return None;
    }
    let number = i128::from_str_radix(&digits.replace('_', ""), radix).ok()?;
    N::try_from(if text.starts_with('-') { -number } else { number }).ok()
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn integers_have_the_bases_of_go() {
        let valid = ["0", "-12", "+1_000", "0X1f", "0x_f", "0o17", "017", "0b11"];
        assert_eq!(valid.map(parse::<i64>), [0, -12, 1000, 31, 15, 15, 15, 3].map(Some));
        for text in ["", "-", "08", "0x", "_1", "1_", "1__0", "--1", "0x-1", "1e3", " 1", "é"] {
            assert_eq!(parse::<i64>(text), None, "{text}");
        }
        assert_eq!((parse::<u8>("256"), parse::<u8>("-1")), (None, None));
    }
}
