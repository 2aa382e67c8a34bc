//! Reads a revocation list like Go's `ParseRevocationList`.

use super::der::{ENUMERATED, INTEGER, Invalid, Reader, SEQUENCE, constructed, ensure};
use super::extensions::{AUTHORITY_KEY_ID, Extension};
use super::signed::Signed;
use super::{Time, distinguished_name};

// The ids below 2.5.29.
const LIST_NUMBER: &[u8] = &[0x55, 0x1d, 20];
const REASON: &[u8] = &[0x55, 0x1d, 21];

/// Returns the absolute values of the serial numbers, which is what etcd compares.
///
/// Unlike Go, it also reads version 1, which lacks the version field. `openssl ca` often writes that version.
pub(crate) fn revoked_serials(der: &[u8]) -> Result<Vec<Vec<u8>>, Invalid> {
    let mut signed = Signed::read(Reader(der).read(SEQUENCE)?)?;
    ensure(matches!(signed.fields.optional(INTEGER, Reader::number)?, None | Some(1)))?;
    signed.algorithm()?;
    let mut fields = signed.fields;
    distinguished_name::read(&mut fields)?;
    Time::read(&mut fields)?;
    if Time::is_next(fields) {
        Time::read(&mut fields)?;
    }
    let serials = fields.optional(SEQUENCE, Reader::read)?.unwrap_or_default().records(entry)?;
    if let Some(mut extensions) = fields.optional(constructed(0), Reader::read)? {
        for mut extension in Extension::read_all(&mut extensions)? {
            match extension.id {
                AUTHORITY_KEY_ID => extension.check_authority_key_id()?,
                LIST_NUMBER => drop(extension.value.large_number()?),
                _ => {}
            }
        }
    }
    Ok(serials)
}

fn entry(mut fields: Reader<'_>) -> Result<Vec<u8>, Invalid> {
    let (_, serial) = fields.large_number()?;
    Time::read(&mut fields)?;
    let extensions = fields.optional(SEQUENCE, |fields, _| Extension::read_all(fields))?;
    for mut reason in extensions.into_iter().flatten().filter(|one| one.id == REASON) {
        reason.value.number(ENUMERATED)?;
    }
    Ok(serial)
}
