//! The subject alternative names of a certificate.

use std::net::IpAddr;

use super::der::{Invalid, Reader, SEQUENCE, primitive};
use super::uri;

// The tags of the four kinds of names that Go knows.
pub(super) const EMAIL: u8 = primitive(1);
pub(super) const DNS: u8 = primitive(2);
pub(super) const URI: u8 = primitive(6);
pub(super) const IP: u8 = primitive(7);

#[derive(Debug, Default)]
pub(crate) struct Names {
    /// The value of the extension, including names of other kinds.
    pub(super) encoded: Vec<u8>,
    pub(crate) dns: Vec<String>,
    pub(crate) addresses: Vec<IpAddr>,
    pub(super) emails: Vec<String>,
    /// The host of each URI, with its port; empty if the URI has none.
    pub(super) uri_hosts: Vec<String>,
}

impl Names {
    pub(super) fn read(mut value: Reader<'_>) -> Result<Self, Invalid> {
        let mut names = Self { encoded: value.0.to_vec(), ..Self::default() };
        for (tag, bytes) in value.read(SEQUENCE)?.list(Reader::any)? {
            match tag {
                DNS => names.dns.push(ascii(bytes)?.to_owned()),
                EMAIL => names.emails.push(ascii(bytes)?.to_owned()),
                URI => names.uri_hosts.push(uri::host(ascii(bytes)?)?),
                IP => names.addresses.push(address(bytes)?),
                _ => {}
            }
        }
        Ok(names)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.dns.len() + self.addresses.len() + self.emails.len() + self.uri_hosts.len() == 0
    }
}

pub(super) fn ascii(bytes: &[u8]) -> Result<&str, Invalid> {
    str::from_utf8(bytes).ok().filter(|text| text.is_ascii()).ok_or(Invalid)
}

pub(super) fn address(bytes: &[u8]) -> Result<IpAddr, Invalid> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let v6 = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
    v4.or(v6).map_err(|_| Invalid)
}

pub(super) fn is_domain(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|b| b.is_ascii_graphic());
    name.is_empty() || name.split('.').all(is_label)
}
