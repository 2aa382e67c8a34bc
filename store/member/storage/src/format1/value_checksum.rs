//! Adds a checksum to stored values.
//!
//! The database does not verify data that it reads from disk. Every value has a CRC32C of its key and content, so a
//! damaged page is detected when it is read.

use bytes::{Buf, BufMut};
use detcd_machine::RowRef;

const CRC_BYTES: usize = 4;

/// Puts the checksum before `payload`.
pub(super) fn seal(key: &[u8], payload: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(CRC_BYTES + payload.len());
    out.put_u32_le(checksum(key, payload));
    out.put_slice(payload);
    out
}

/// Appends the checksum and the encoded row to `out`.
pub(super) fn seal_row(key: &[u8], row: RowRef<'_>, out: &mut Vec<u8>) {
    let start = out.len();
    out.put_bytes(0, CRC_BYTES);
    row.encode(out);
    let (crc, payload) = out[start..].split_at_mut(CRC_BYTES);
    crc.copy_from_slice(&checksum(key, payload).to_le_bytes());
}

/// Returns the payload; `None` if the checksum does not match.
pub(super) fn unseal<'a>(key: &[u8], mut stored: &'a [u8]) -> Option<&'a [u8]> {
    let crc = stored.try_get_u32_le().ok()?;
    (crc == checksum(key, stored)).then_some(stored)
}

fn checksum(key: &[u8], payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(key), payload)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn unsealing_fails_with_another_key_or_a_flipped_bit(
            key: Vec<u8>, payload: Vec<u8>, flip: usize, bit in 0..8u32,
        ) {
            let mut stored = seal(&key, &payload);
            prop_assert_eq!(unseal(&key, &stored), Some(&payload[..]));
            let other = [&key[..], b"x"].concat();
            prop_assert_eq!(unseal(&other, &stored), None);
            let at = flip % stored.len();
            stored[at] ^= 1 << bit;
            prop_assert_eq!(unseal(&key, &stored), None);
        }
    }
}
