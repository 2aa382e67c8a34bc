//! Parses the names, validity period and key usages of an X.509 certificate.

use std::net::IpAddr;
use std::time::Duration;

use super::der::{self, Reader, Time};

/// The DER encoding of OID 2.5.4.3 (RFC 5280, appendix A).
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
/// The DER encoding of OID 2.5.29.17.
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 0x1d, 17];
/// The DER encoding of OID 2.5.29.37.
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 37];
/// The DER encoding of OID 2.5.29.37.0 (`anyExtendedKeyUsage`).
const ANY_USAGE: &[u8] = &[0x55, 0x1d, 37, 0];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Usage {
    Server,
    Client,
}

impl Usage {
    /// The DER-encoded OID: 1.3.6.1.5.5.7.3.1 (`serverAuth`) or 1.3.6.1.5.5.7.3.2 (`clientAuth`).
    fn object_id(self) -> &'static [u8] {
        match self {
            Self::Server => &[0x2b, 6, 1, 5, 5, 7, 3, 1],
            Self::Client => &[0x2b, 6, 1, 5, 5, 7, 3, 2],
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Certificate<'a> {
    /// False for X.509 version 1, which has no extensions. webpki refuses such certificates.
    pub(super) is_extensible: bool,
    pub(super) serial: &'a [u8],
    pub(super) issuer: &'a [u8],
    pub(super) subject: &'a [u8],
    pub(super) begin: Time,
    pub(super) end: Time,
    pub(super) dns_names: Vec<&'a str>,
    pub(super) ip_addresses: Vec<IpAddr>,
    /// The OIDs of the extended key usages; empty if the certificate allows any usage.
    usages: Vec<&'a [u8]>,
}

impl<'a> Certificate<'a> {
    /// Returns `None` if the certificate is malformed.
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        let mut fields = Reader::new(der).inside(der::SEQUENCE)?.inside(der::SEQUENCE)?;
        let is_extensible = fields.peek() == Some(0xa0);
        fields.skip(0xa0)?; // The version, which is missing in version 1.
        let serial = fields.value(der::INTEGER)?;
        fields.value(der::SEQUENCE)?; // The signature algorithm.
        let issuer = fields.value(der::SEQUENCE)?;
        let mut validity = fields.inside(der::SEQUENCE)?;
        let (begin, end) = (validity.time()?, validity.time()?);
        let subject = fields.value(der::SEQUENCE)?;
        fields.value(der::SEQUENCE)?; // The public key.
        fields.skip(0x81)?; // The unique id of the issuer.
        fields.skip(0x82)?; // The unique id of the subject.
        let mut certificate = Self {
            is_extensible,
            serial,
            issuer,
            subject,
            begin,
            end,
            dns_names: Vec::new(),
            ip_addresses: Vec::new(),
            usages: Vec::new(),
        };
        if !fields.is_empty() {
            let mut extensions = fields.inside(0xa3)?.inside(der::SEQUENCE)?;
            while !extensions.is_empty() {
                certificate.extend(extensions.inside(der::SEQUENCE)?)?;
            }
        }
        Some(certificate)
    }

    fn extend(&mut self, mut extension: Reader<'a>) -> Option<()> {
        let id = extension.value(der::OBJECT_ID)?;
        extension.skip(0x01)?; // Whether the extension is critical.
        let mut content = Reader::new(extension.value(der::OCTET_STRING)?);
        if id == SUBJECT_ALT_NAME {
            let mut names = content.inside(der::SEQUENCE)?;
            while !names.is_empty() {
                match names.any()? {
                    (0x82, name) => self.dns_names.push(std::str::from_utf8(name).ok()?),
                    (0x87, address) => self.ip_addresses.push(ip_address(address)?),
                    _ => {}
                }
            }
        } else if id == EXTENDED_KEY_USAGE {
            let mut usages = content.inside(der::SEQUENCE)?;
            while !usages.is_empty() {
                self.usages.push(usages.value(der::OBJECT_ID)?);
            }
        }
        Some(())
    }

    /// The common name of the subject. If there are several, the last one counts, as in Go.
    pub(super) fn common_name(&self) -> Option<&'a str> {
        let (mut sets, mut last) = (Reader::new(self.subject), None);
        while !sets.is_empty() {
            let mut set = sets.inside(der::SET)?;
            while !set.is_empty() {
                let mut attribute = set.inside(der::SEQUENCE)?;
                if attribute.value(der::OBJECT_ID)? == COMMON_NAME {
                    last = std::str::from_utf8(attribute.any()?.1).ok();
                }
            }
        }
        last.filter(|name| !name.is_empty())
    }

    pub(super) fn is_for(&self, usage: Usage) -> bool {
        let allows = |id: &&[u8]| *id == usage.object_id() || *id == ANY_USAGE;
        self.usages.is_empty() || self.usages.iter().any(allows)
    }
}

/// When a certificate expires, as time since the Unix epoch; `None` if it is malformed.
pub fn expiry(der: &[u8]) -> Option<Duration> {
    Some(Certificate::parse(der)?.end.since_epoch())
}

fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn names_times_and_usages_are_read() {
        let names = [
            "a.example".to_owned(),
            "*.b.example".to_owned(),
            "10.0.0.1".to_owned(),
            "::1".to_owned(),
        ];
        let mut params = CertificateParams::new(names).unwrap();
        params.distinguished_name.push(DnType::CommonName, "alice");
        params.distinguished_name.push(DnType::OrganizationName, "system:masters");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        params.not_before = date_time_ymd(2001, 2, 3);
        params.not_after = date_time_ymd(2051, 2, 3);
        let der = params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().to_vec();
        let certificate = Certificate::parse(&der).unwrap();
        assert_eq!(certificate.common_name(), Some("alice"));
        assert_eq!(certificate.dns_names, ["a.example", "*.b.example"]);
        let addresses: Vec<_> = certificate.ip_addresses.iter().map(IpAddr::to_string).collect();
        assert_eq!(addresses, ["10.0.0.1", "::1"]);
        assert_eq!(certificate.begin.to_string(), "2001-02-03 00:00:00 UTC");
        assert_eq!(certificate.end.to_string(), "2051-02-03 00:00:00 UTC");
        assert!(certificate.is_for(Usage::Client) && !certificate.is_for(Usage::Server));
        assert_eq!(certificate.issuer, certificate.subject);

        for length in 0..der.len() {
            assert_eq!(Certificate::parse(&der[..length]), None);
        }
    }
}
