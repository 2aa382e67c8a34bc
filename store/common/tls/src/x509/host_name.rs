//! Matches host names with a certificate, like Go's `VerifyHostname`. The common name never counts.

use std::net::IpAddr;

use super::Certificate;

impl Certificate {
    /// Whether the certificate is valid for a DNS name or an IP address.
    pub(crate) fn is_for_host(&self, host: &str) -> bool {
        let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
        match bare.parse::<IpAddr>() {
            Ok(address) => self.has_address(address),
            Err(_) => self.extensions.names.dns.iter().any(|pattern| matches(pattern, host)),
        }
    }

    pub(crate) fn has_address(&self, address: IpAddr) -> bool {
        self.extensions
            .names
            .addresses
            .iter()
            .any(|own| own.to_canonical() == address.to_canonical())
    }
}

fn matches(pattern: &str, host: &str) -> bool {
    let relative = host.strip_suffix('.').unwrap_or(host);
    let parent = pattern.strip_prefix("*.");
    if !is_valid(relative) || !is_valid(parent.unwrap_or(pattern)) {
        return !matches!(host, "" | ".") && pattern.eq_ignore_ascii_case(host);
    }
    match parent {
        Some(parent) => {
            relative.split_once('.').is_some_and(|(_, rest)| rest.eq_ignore_ascii_case(parent))
        }
        None => pattern.eq_ignore_ascii_case(relative),
    }
}

fn is_valid(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    name.split('.')
        .all(|label| !label.is_empty() && !label.starts_with('-') && label.bytes().all(is_allowed))
}
