//! Reads a URI like Go's `url.Parse`. The `url` crate follows web browsers, which repair what Go refuses.

use std::net::Ipv6Addr;

use super::der::{Invalid, ensure};
use super::names::is_domain;

/// Checks an ASCII URI. Returns its host with the port, or nothing if it has no host.
pub(super) fn host(uri: &str) -> Result<String, Invalid> {
    let (uri, fragment) = uri.split_once('#').unwrap_or((uri, ""));
    unescaped(fragment, |_| true)?;
    ensure(!uri.contains(|letter: char| letter.is_ascii_control()))?;
    let uri = uri.split_once('?').map_or(uri, |(before, _)| before);
    let (scheme, rest) = match uri.split_once(':').filter(|(first, _)| !first.contains('/')) {
        Some((scheme, _)) if !is_scheme(scheme) => return Err(Invalid),
        // The rest is opaque, as in `urn:a:b`.
        Some((_, rest)) if !rest.starts_with('/') => return Ok(String::new()),
        Some(parts) => parts,
        None => ("", uri),
    };
    let (authority, path) = match rest.strip_prefix("//") {
        Some(rest) => rest.split_once('/').unwrap_or((rest, "")),
        None => ("", rest),
    };
    unescaped(path, |_| true)?;
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    ensure(user.bytes().all(|byte| is_plain(byte) || b"%@".contains(&byte)))?;
    unescaped(user, |_| true)?;
    ensure(host.bytes().all(|byte| is_in_host(byte) || byte == b'%'))?;
    ensure(host.rfind('[').is_none_or(|position| position == 0))?;
    let host = if host.starts_with('[') { ipv6_host(host)? } else { named_host(scheme, host)? };
    ensure(is_domain(&host)).map(|()| host)
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:".contains(&byte)
}

fn is_in_host(byte: u8) -> bool {
    is_plain(byte) || b"[]<>\"".contains(&byte)
}

fn check_port(port: &str) -> Result<(), Invalid> {
    ensure(port.bytes().all(|byte| byte.is_ascii_digit()))
}

fn named_host(scheme: &str, host: &str) -> Result<String, Invalid> {
    // Other schemes may list several hosts with their ports.
    let is_web = ["http", "https"].iter().any(|web| scheme.eq_ignore_ascii_case(web));
    let parts = if is_web { host.split_once(':') } else { host.rsplit_once(':') };
    check_port(parts.map_or("", |(_, port)| port))?;
    unescaped(host, |byte| byte == b'%')
}

fn ipv6_host(host: &str) -> Result<String, Invalid> {
    let (address, rest) = host[1..].rsplit_once(']').ok_or(Invalid)?;
    if !rest.is_empty() {
        check_port(rest.strip_prefix(':').ok_or(Invalid)?)?;
    }
    let with_zone = address.split_once("%25").filter(|(_, zone)| !zone.is_empty());
    with_zone.map_or(address, |(address, _)| address).parse::<Ipv6Addr>().map_err(|_| Invalid)?;
    unescaped(host, |byte| is_in_host(byte) || byte == b'%')
}

/// Replaces each `%` and its two digits with the byte for which they stand.
fn unescaped(text: &str, may_be_escaped: fn(u8) -> bool) -> Result<String, Invalid> {
    let mut parts = text.split('%');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2).ok_or(Invalid)?;
        let byte = u8::from_str_radix(digits, 16).map_err(|_| Invalid)?;
        ensure(!digits.starts_with('+') && may_be_escaped(byte))?;
        plain.push(byte.into());
        plain.push_str(rest);
    }
    Ok(plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_uri_without_a_host_must_still_be_valid() {
        for valid in ["urn:a:b", "etcd:2379", "/a:b", "file:/a%20b"] {
            assert_eq!(host(valid).as_deref(), Ok(""), "{valid}");
        }
        for invalid in ["10.0.0.1:2379", "etcd_1:2379", "/a%zz", "/a%+1", "urn:a#%"] {
            assert_eq!(host(invalid), Err(Invalid), "{invalid}");
        }
    }

    #[test]
    fn the_host_is_the_one_that_go_finds() {
        for (uri, expected) in [
            ("spiffe://u:p@a.example:1/b?c", "a.example:1"),
            ("https://a.example#@b.example", "a.example"),
            ("db://a:1,b:2", "a:1,b:2"),
            ("https://[fe80::1%25eth0]:1", "[fe80::1%eth0]:1"),
        ] {
            assert_eq!(host(uri).as_deref(), Ok(expected));
        }
        for authority in ["a b@a", "[a.example", "[10.0.0.1]", "a:1:2", "a..b", "%61"] {
            assert_eq!(host(&format!("https://{authority}")), Err(Invalid), "{authority}");
        }
    }
}
