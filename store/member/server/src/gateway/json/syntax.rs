//! Replaces the texts of syntax errors with those of Go's JSON parser, which etcd's clients know.

/// Maps the prefix of a `serde_json` error message to Go's wording for the same error.
const PLACES: [(&str, &str); 9] = [
    ("expected value", "looking for beginning of value"),
    ("trailing comma", "looking for beginning of value"),
    ("key must be a string", "looking for beginning of object key string"),
    ("expected `:`", "after object key"),
    ("expected `,` or `}`", "after object key:value pair"),
    ("expected `,` or `]`", "after array element"),
    ("control character", "in string literal"),
    ("invalid escape", "in string escape code"),
    ("invalid number", "in numeric literal"),
];

/// Formats a JSON syntax error in `text` as Go would.
pub(super) fn like_go(text: &str, error: &serde_json::Error) -> String {
    if error.is_eof() {
        return "unexpected EOF".to_owned();
    }
    let own = error.to_string();
    let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let line_begin: usize = lines.map(str::len).sum();
    // For a control character, `serde_json` reports a column that is one too low.
    let is_before = own.starts_with("control character");
    let column = error.column() + usize::from(is_before);
    let character = text.as_bytes().get(line_begin + column.saturating_sub(1));
    let place = PLACES.iter().find(|(known, _)| own.starts_with(known));
    match (character, place) {
        (Some(character), Some((_, place))) => {
            // Like Go, prints the byte as the Unicode character with the same code.
            let character = char::from(*character);
            let is_in_object = character == '}' && own.starts_with("trailing comma");
            let place =
                if is_in_object { "looking for beginning of object key string" } else { place };
            let shown = match character {
                '"' => "\"".to_owned(),
                character => character.escape_debug().to_string(),
            };
            format!("invalid character '{shown}' {place}")
        }
        _ => format!("invalid JSON: {own}"),
    }
}
