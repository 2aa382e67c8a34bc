//! Reads a certificate like Go's `ParseCertificate`.

use std::collections::BTreeSet;
use std::time::Duration;

use super::der::{INTEGER, Invalid, Reader, SEQUENCE, constructed, dotted, ensure, primitive};
use super::extensions::{Extension, Extensions};
use super::signed::Signed;
use super::{PublicKey, Scheme, Time, distinguished_name};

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
    pub(super) der: Vec<u8>,
    /// From 1 to 3. Version 3 introduced extensions.
    pub(super) version: i64,
    /// Without leading zeros.
    pub(crate) serial: Vec<u8>,
    /// The distinguished name in DER. Like Go, detcd compares such names byte by byte.
    pub(crate) issuer: Vec<u8>,
    pub(crate) subject: Vec<u8>,
    /// If the subject has several common names, the last one counts. Empty if it has none.
    pub(crate) common_name: String,
    pub(crate) begin: Time,
    pub(crate) end: Time,
    pub key: PublicKey,
    /// `key` in DER.
    pub(super) key_info: Vec<u8>,
    /// The part of the certificate that `signature` covers.
    pub(super) signed: Vec<u8>,
    pub(super) signature: Vec<u8>,
    /// `None` if the signature's algorithm is insecure or unknown.
    pub(super) scheme: Option<Scheme>,
    pub(crate) extensions: Extensions,
    /// The id of a critical extension that Go does not understand.
    pub(super) unhandled: Option<String>,
}

impl Certificate {
    pub fn parse(der: &[u8]) -> Result<Self, Malformed> {
        let signed = Reader(der).only(SEQUENCE).and_then(Signed::read);
        let mut signed = signed.map_err(|_| "it is not in the format X.509")?;
        let version = version(&mut signed.fields).map_err(|_| "its version is unknown")?;
        let serial = match signed.fields.large_number() {
            Ok((false, serial)) => serial,
            Ok((true, _)) => return Err("its serial number is negative".into()),
            Err(Invalid) => return Err("its serial number is padded or missing".into()),
        };
        let algorithm = signed.algorithm().map_err(|_| "its signature algorithm is invalid")?;
        let fields = &mut signed.fields;
        let name = |fields: &mut Reader<'_>| {
            distinguished_name::read(fields)
                .map_err(|_| "its subject or issuer has an invalid attribute")
        };
        let (issuer, _) = name(fields)?;
        let (begin, end) = validity(fields).map_err(|_| "its validity has an invalid time")?;
        let (subject, common_name) = name(fields)?;
        let key_info = fields.encoded().map_err(|_| "its key is malformed")?;
        let extensions = extensions(fields, version).map_err(|_| "its extensions are invalid")?;
        let mut certificate = Self {
            der: der.to_vec(),
            version,
            serial,
            issuer,
            subject,
            common_name,
            begin,
            end,
            key: PublicKey::of(key_info)?,
            key_info: key_info.to_vec(),
            signed: signed.encoded.to_vec(),
            signature: signed.signature,
            scheme: Scheme::of(&algorithm),
            extensions: Extensions::default(),
            unhandled: None,
        };
        certificate.extend(&extensions)?;
        Ok(certificate)
    }

    fn extend(&mut self, extensions: &[Extension<'_>]) -> Result<(), Malformed> {
        let mut seen: BTreeSet<&[u8]> = BTreeSet::new();
        for extension in extensions {
            let id = || dotted(extension.id);
            if !seen.insert(extension.id) {
                return Err(Malformed(format!("it has the extension {} twice", id())));
            }
            let is_handled = self.extensions.add(*extension);
            let is_handled =
                is_handled.map_err(|_| Malformed(format!("its extension {} is invalid", id())))?;
            if extension.is_critical && !is_handled {
                self.unhandled = Some(id());
            }
        }
        Ok(())
    }

    pub(super) fn is_for(&self, usage: Usage) -> bool {
        self.extensions.usages.as_ref().is_none_or(|usages| usages.contains(&usage))
    }

    pub(crate) fn has_expired(&self, now: Duration) -> bool {
        i128::from(now.as_secs()) > self.end.timestamp().into()
    }

    pub(crate) fn is_premature(&self, now: Duration) -> bool {
        i128::from(now.as_secs()) < self.begin.timestamp().into()
    }
}

fn version(fields: &mut Reader<'_>) -> Result<i64, Invalid> {
    let Some(mut field) = fields.optional(constructed(0), Reader::read)? else { return Ok(1) };
    let number = field.number(INTEGER)?;
    ensure(field.is_empty() && (0..3).contains(&number)).map(|()| number + 1)
}

fn validity(fields: &mut Reader<'_>) -> Result<(Time, Time), Invalid> {
    let mut times = fields.read(SEQUENCE)?;
    Ok((Time::read(&mut times)?, Time::read(&mut times)?))
}

/// Reads the fields after the key.
fn extensions<'a>(fields: &mut Reader<'a>, version: i64) -> Result<Vec<Extension<'a>>, Invalid> {
    if version >= 2 {
        // The unique ids of the issuer and the subject.
        fields.optional(primitive(1), Reader::read)?;
        fields.optional(primitive(2), Reader::read)?;
    }
    match version == 3 && fields.is_at(constructed(3)) {
        true => Extension::read_all(&mut fields.read(constructed(3))?),
        false => Ok(Vec::new()),
    }
}
