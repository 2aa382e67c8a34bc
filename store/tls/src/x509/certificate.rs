//! Reads a certificate, and refuses those that Go's `ParseCertificate` refuses.

use std::collections::BTreeSet;
use std::time::Duration;

use rsa::pkcs1::der::{self, AnyRef, Decode as _, Tagged as _};
use x509_parser::asn1_rs::{FromDer as _, Oid, Tag};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralSubtree, ParsedExtension, X509Extension};
use x509_parser::oid_registry as oids;
use x509_parser::time::ASN1Time;
use x509_parser::x509::{AttributeTypeAndValue, X509Name, X509Version};

use super::name_constraints::{NameConstraints, Names, Subtrees};
use super::policies::Policies;
use super::{PublicKey, Scheme};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    Server,
    Client,
}

#[derive(Debug, thiserror::Error)]
#[error("the certificate is malformed: {0}")]
pub struct Malformed(String);

impl From<&str> for Malformed {
    fn from(reason: &str) -> Self {
        Self(reason.to_owned())
    }
}

#[derive(Debug)]
pub struct Certificate {
    pub(crate) serial: Vec<u8>,
    /// The distinguished name in DER. Like Go, detcd compares such names byte by byte.
    pub(crate) issuer: Vec<u8>,
    pub(crate) subject: Vec<u8>,
    /// If the subject has several common names, the last one counts. Empty if it has none.
    pub(crate) common_name: String,
    pub(crate) begin: ASN1Time,
    pub(crate) end: ASN1Time,
    pub key: PublicKey,
    pub(crate) names: Names,
    /// The part of the certificate that `signature` covers.
    pub(super) signed: Vec<u8>,
    pub(super) signature: Vec<u8>,
    /// `None` if the signature's algorithm is insecure or unknown.
    pub(super) scheme: Option<Scheme>,
    /// `None` before version 3, which introduced extensions.
    pub(super) is_ca: Option<bool>,
    pub(super) intermediates_max: Option<u32>,
    pub(super) may_sign_certificates: bool,
    /// `None` if the extended key usage is not restricted.
    usages: Option<Vec<Usage>>,
    pub(super) constraints: Option<NameConstraints>,
    pub(super) policies: Policies,
    /// The id of a critical extension that Go does not understand.
    pub(super) unhandled: Option<String>,
}

impl Certificate {
    pub fn parse(der: &[u8]) -> Result<Self, Malformed> {
        let parsed = X509Certificate::from_der(der);
        let (_, parsed) = parsed.map_err(|_| "it is not in the format X.509")?;
        let is_extensible = parsed.version == X509Version::V3;
        for (is_wrong, reason) in [
            (!has_strict_envelope(der), "its encoding is not DER"),
            (parsed.version.0 > X509Version::V3.0, "its version is unknown"),
            (
                matches!(parsed.raw_serial(), [] | [0x80..=0xff, ..]),
                "its serial number is negative",
            ),
            (matches!(parsed.raw_serial(), [0, 0..=0x7f, ..]), "its serial number is padded"),
        ] {
            if is_wrong {
                return Err(reason.into());
            }
        }
        common_name(&parsed.issuer)?;
        let mut certificate = Self {
            serial: parsed.raw_serial().to_vec(),
            issuer: parsed.issuer.as_raw().to_vec(),
            subject: parsed.subject.as_raw().to_vec(),
            common_name: common_name(&parsed.subject)?,
            begin: parsed.validity.not_before,
            end: parsed.validity.not_after,
            key: PublicKey::of(&parsed.subject_pki)?,
            names: Names::default(),
            signed: parsed.tbs_certificate.as_ref().to_vec(),
            signature: parsed.signature_value.data.to_vec(),
            scheme: Scheme::of(&parsed.signature_algorithm)
                .filter(|_| parsed.signature_value.unused_bits == 0),
            is_ca: is_extensible.then_some(false),
            intermediates_max: None,
            may_sign_certificates: true,
            usages: None,
            constraints: None,
            policies: Policies::default(),
            unhandled: None,
        };
        let mut seen: BTreeSet<&[u8]> = BTreeSet::new();
        for extension in parsed.extensions().iter().filter(|_| is_extensible) {
            let id = &extension.oid;
            if !seen.insert(id.as_bytes()) {
                return Err(Malformed(format!("it has the extension {id} twice")));
            }
            let is_handled = certificate.extend(extension).filter(|_| is_short(id));
            let is_handled =
                is_handled.ok_or_else(|| Malformed(format!("its extension {id} is invalid")))?;
            if extension.critical && !is_handled {
                certificate.unhandled = Some(id.to_id_string());
            }
        }
        Ok(certificate)
    }

    /// Returns whether Go understands the extension, or `None` if it is invalid.
    fn extend(&mut self, extension: &X509Extension<'_>) -> Option<bool> {
        match extension.parsed_extension() {
            ParsedExtension::BasicConstraints(basic) => {
                (self.is_ca, self.intermediates_max) = (Some(basic.ca), basic.path_len_constraint);
            }
            ParsedExtension::KeyUsage(usage) => {
                self.may_sign_certificates = usage.flags == 0 || usage.key_cert_sign();
            }
            ParsedExtension::ExtendedKeyUsage(usage) => {
                let is_empty = extension.value.len() == 2;
                let all = [(usage.server_auth, Usage::Server), (usage.client_auth, Usage::Client)];
                let usages = all.into_iter().filter_map(|(has, usage)| has.then_some(usage));
                self.usages = (!usage.any && !is_empty).then(|| usages.collect());
                return usage.other.iter().all(is_short).then_some(true);
            }
            ParsedExtension::SubjectAlternativeName(names) => {
                // Go ignores a name whose tag is marked as constructed. `x509-parser` looks only at the tag's number.
                let encoded = Vec::<AnyRef<'_>>::from_der(extension.value).ok()?;
                let pairs = names.general_names.iter().zip(encoded);
                let primitive = pairs.filter(|(_, encoded)| !encoded.tag().is_constructed());
                let primitive: Vec<_> = primitive.map(|(name, _)| name.clone()).collect();
                self.names = Names::new(&primitive)?;
                return Some(self.names != Names::default());
            }
            ParsedExtension::NameConstraints(all) => {
                // `x509-parser` drops a list that it cannot read.
                let read = [&all.permitted_subtrees, &all.excluded_subtrees].into_iter().flatten();
                let encoded = Vec::<AnyRef<'_>>::from_der(extension.value).ok()?;
                if encoded.iter().filter(|list| !list.value().is_empty()).count() != read.count() {
                    return None;
                }
                let [permitted, excluded]: [&[GeneralSubtree<'_>]; 2] =
                    [&all.permitted_subtrees, &all.excluded_subtrees]
                        .map(|subtrees| subtrees.as_deref().unwrap_or_default());
                let (permitted, excluded) = (Subtrees::new(permitted)?, Subtrees::new(excluded)?);
                let is_handled = !permitted.has_unknown && !excluded.has_unknown;
                if permitted.is_empty() && excluded.is_empty() {
                    return (!is_handled).then_some(false);
                }
                self.constraints = Some(NameConstraints { permitted, excluded });
                return Some(is_handled);
            }
            ParsedExtension::CertificatePolicies(all) => {
                self.policies.own =
                    all.iter().map(|one| one.policy_id.as_bytes().to_vec()).collect();
                return (self.policies.own.len() == all.len()).then_some(true);
            }
            ParsedExtension::PolicyMappings(all) => {
                for mapping in &all.mappings {
                    let from = mapping.issuer_domain_policy.as_bytes().to_vec();
                    let to = mapping.subject_domain_policy.as_bytes().to_vec();
                    self.policies.mappings.entry(from).or_default().insert(to);
                }
            }
            ParsedExtension::PolicyConstraints(limits) => {
                self.policies.required_after = limits.require_explicit_policy;
                self.policies.no_mapping_after = limits.inhibit_policy_mapping;
            }
            ParsedExtension::InhibitAnyPolicy(limit) => {
                self.policies.no_any_after = Some(limit.skip_certs);
            }
            ParsedExtension::CRLDistributionPoints(_) => {}
            ParsedExtension::AuthorityKeyIdentifier(_)
            | ParsedExtension::SubjectKeyIdentifier(_)
            | ParsedExtension::AuthorityInfoAccess(_) => {
                return (!extension.critical).then_some(true);
            }
            ParsedExtension::ParseError { .. } if is_read_by_go(extension) => return None,
            _ => return Some(false),
        }
        Some(true)
    }

    pub(super) fn is_for(&self, usage: Usage) -> bool {
        self.usages.as_ref().is_none_or(|usages| usages.contains(&usage))
    }

    pub(crate) fn has_expired(&self, now: Duration) -> bool {
        i128::from(now.as_secs()) > self.end.timestamp().into()
    }

    pub(crate) fn is_premature(&self, now: Duration) -> bool {
        i128::from(now.as_secs()) < self.begin.timestamp().into()
    }
}

/// Checks the parts that the signature does not cover. `x509-parser` tolerates wrong tags and trailing data there.
fn has_strict_envelope(bytes: &[u8]) -> bool {
    let Ok(parts) = Vec::<AnyRef<'_>>::from_der(bytes) else { return false };
    let [signed, algorithm, signature] = parts[..] else { return false };
    let fields: Vec<AnyRef<'_>> = signed.decode_as().unwrap_or_default();
    let signed_algorithm = fields.iter().find(|field| field.tag() == der::Tag::Sequence);
    signed_algorithm == Some(&algorithm) && signature.tag() == der::Tag::BitString
}

/// Go refuses an id with a number above 31 bits, such as a UUID, except in a policy.
fn is_short(id: &Oid<'_>) -> bool {
    id.iter().is_some_and(|mut numbers| numbers.all(|number| number < 1 << 31))
}

fn is_read_by_go(extension: &X509Extension<'_>) -> bool {
    // The last number of the ids below 2.5.29 that `extend` handles.
    matches!(extension.oid.as_bytes(), [0x55, 0x1d, 14 | 15 | 17 | 19 | 30..=33 | 35..=37 | 54])
        || extension.oid == oids::OID_PKIX_AUTHORITY_INFO_ACCESS
}

/// Fails if any attribute of the name is not a valid string.
fn common_name(name: &X509Name<'_>) -> Result<String, Malformed> {
    let mut last = String::new();
    for attribute in name.iter_attributes() {
        let text = text(attribute).filter(|_| is_short(attribute.attr_type()));
        let text = text.ok_or("its subject or issuer has an invalid attribute")?;
        if *attribute.attr_type() == oids::OID_X509_COMMON_NAME {
            last = text;
        }
    }
    Ok(last)
}

fn text(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let bytes: &[u8] = attribute.attr_value().data;
    let latin_1 = |is_allowed: fn(&u8) -> bool| {
        bytes.iter().all(is_allowed).then(|| bytes.iter().copied().map(char::from).collect())
    };
    match attribute.attr_value().tag() {
        Tag::Utf8String => String::from_utf8(bytes.to_vec()).ok(),
        Tag::T61String => latin_1(|_| true),
        Tag::Ia5String => latin_1(u8::is_ascii),
        Tag::NumericString => latin_1(|byte| byte.is_ascii_digit() || *byte == b' '),
        Tag::PrintableString => {
            latin_1(|byte| byte.is_ascii_alphanumeric() || b" &'()*+,-./:=?".contains(byte))
        }
        Tag::BmpString => {
            let (units, []) = bytes.strip_suffix(&[0, 0]).unwrap_or(bytes).as_chunks::<2>() else {
                return None;
            };
            let letter = |unit: &[u8; 2]| match u16::from_be_bytes(*unit) {
                0xfdd0..=0xfdef | 0xfffe.. => None,
                unit => char::from_u32(unit.into()),
            };
            units.iter().map(letter).collect()
        }
        _ => None,
    }
}
