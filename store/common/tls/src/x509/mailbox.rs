//! Reads an email address (RFC 2821, 4.1.2) like Go.

use super::der::{Invalid, ensure};
use super::names::is_domain;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Mailbox {
    /// Without quotes and escapes.
    user: String,
    /// In lowercase.
    pub(super) domain: String,
}

impl Mailbox {
    /// `email` is ASCII.
    pub(super) fn parse(email: &str) -> Result<Self, Invalid> {
        let (user, domain) = match email.strip_prefix('"') {
            Some(rest) => quoted(rest)?,
            None => unquoted(email)?,
        };
        ensure(is_domain(domain))?;
        Ok(Self { user, domain: domain.to_ascii_lowercase() })
    }
}

fn quoted(email: &str) -> Result<(String, &str), Invalid> {
    let (user, rest) = until(email, '"', |letter| letter != '\t')?;
    ensure(!user.contains(['\0', '\n', '\r']))?;
    Ok((user, rest.strip_prefix('@').ok_or(Invalid)?))
}

fn unquoted(email: &str) -> Result<(String, &str), Invalid> {
    let is_plain = |letter: char| letter.is_ascii_graphic() && !"\"(),:;<>[]".contains(letter);
    let (user, domain) = until(email, '@', is_plain)?;
    ensure(!user.split('.').any(str::is_empty)).map(|()| (user, domain))
}

/// Splits `text` at `end`. Before it, a backslash must precede each letter that is not plain.
fn until(text: &str, end: char, is_plain: fn(char) -> bool) -> Result<(String, &str), Invalid> {
    let (mut head, mut letters) = (String::new(), text.chars());
    loop {
        match letters.next().ok_or(Invalid)? {
            '\\' => head.push(letters.next().ok_or(Invalid)?),
            letter if letter == end => return Ok((head, letters.as_str())),
            letter if is_plain(letter) => head.push(letter),
            _ => return Err(Invalid),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_escapes_do_not_make_another_mailbox() {
        for email in ["u@a.example", r#""u"@A.example"#, r"\u@a.example", r#""\u"@a.example"#] {
            let expected = Mailbox { user: "u".to_owned(), domain: "a.example".to_owned() };
            assert_eq!(Mailbox::parse(email), Ok(expected), "{email}");
        }
        for invalid in ["u", "@a", "u.@a", "u v@a", r#""u@a"#, r#""u"v@a"#, "u@a."] {
            assert_eq!(Mailbox::parse(invalid), Err(Invalid), "{invalid}");
        }
    }
}
