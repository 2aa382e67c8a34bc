//! The envelope of a certificate or a revocation list.

use super::der::{Invalid, Reader, SEQUENCE, ensure};

pub(super) struct Signed<'a> {
    /// What the signature covers.
    pub(super) encoded: &'a [u8],
    /// The content of `encoded`.
    pub(super) fields: Reader<'a>,
    /// It must be repeated in `fields`, because the signature does not cover this copy.
    algorithm: &'a [u8],
    pub(super) signature: Vec<u8>,
}

impl<'a> Signed<'a> {
    pub(super) fn read(mut parts: Reader<'a>) -> Result<Self, Invalid> {
        let encoded = parts.encoded()?;
        let fields = Reader(encoded).read(SEQUENCE)?;
        Ok(Self { encoded, fields, algorithm: parts.encoded()?, signature: parts.aligned_bits()? })
    }

    /// Reads the next field, which is the algorithm of the signature.
    pub(super) fn algorithm(&mut self) -> Result<Algorithm<'a>, Invalid> {
        ensure(self.fields.encoded()? == self.algorithm)?;
        Algorithm::read(&mut Reader(self.algorithm))
    }
}

/// The algorithm of a signature, a key or a hash.
pub(super) struct Algorithm<'a> {
    pub(super) id: &'a [u8],
    /// One element with its tag and length, or nothing.
    pub(super) parameters: &'a [u8],
}

impl<'a> Algorithm<'a> {
    pub(super) fn read(reader: &mut Reader<'a>) -> Result<Self, Invalid> {
        let mut fields = reader.read(SEQUENCE)?;
        let id = fields.id()?;
        Ok(Self { id, parameters: if fields.is_empty() { &[] } else { fields.encoded()? } })
    }
}
