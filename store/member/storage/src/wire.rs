//! The numbers and byte strings of stored formats. A number takes seven bits of each byte, lowest bits first.

use crc_fast::crc32_iscsi;
use detcd_machine::Revision;

pub(super) trait Output {
    fn number(&mut self, number: u64);
    fn string(&mut self, bytes: &[u8]);

    fn count(&mut self, count: usize) {
        self.number(count as u64);
    }

    fn signed(&mut self, number: i64) {
        self.number(number.cast_unsigned());
    }

    /// Takes few bytes if `revision` is close after `earlier`.
    fn revision(&mut self, revision: Revision, earlier: Revision) {
        self.signed(revision.main.wrapping_sub(earlier.main));
        self.signed(revision.sub);
    }
}

impl Output for Vec<u8> {
    fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.push(number as u8);
    }

    fn string(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.extend_from_slice(bytes);
    }
}

/// The unread bytes. Each method returns `None` if they are invalid.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    #[inline(always)]
    pub(super) fn number(&mut self) -> Option<u64> {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = *self.0.split_off_first()?;
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return Some(number);
            }
            shift += 7;
        }
    }

    #[inline(always)]
    pub(super) fn small(&mut self) -> Option<u32> {
        self.number()?.try_into().ok()
    }

    #[inline(always)]
    pub(super) fn count(&mut self) -> Option<usize> {
        self.small()?.try_into().ok()
    }

    #[inline(always)]
    pub(super) fn signed(&mut self) -> Option<i64> {
        self.number().map(u64::cast_signed)
    }

    #[inline(always)]
    pub(super) fn string(&mut self) -> Option<&'a [u8]> {
        let len = self.count()?;
        self.0.split_off(..len)
    }

    #[inline(always)]
    pub(super) fn revision(&mut self, earlier: Revision) -> Option<Revision> {
        let (main, sub) = (earlier.main.wrapping_add(self.signed()?), self.signed()?);
        (main >= 0 && sub >= 0).then_some(Revision { main, sub })
    }
}

/// Appends the CRC32C of `out[start..]`.
pub(super) fn append_crc(out: &mut Vec<u8>, start: usize) {
    let crc = crc32_iscsi(&out[start..]);
    out.extend_from_slice(&crc.to_le_bytes());
}

/// The bytes before the CRC32C; `None` if that checksum is wrong.
pub(super) fn strip_crc(bytes: &[u8]) -> Option<&[u8]> {
    let (content, crc) = bytes.split_last_chunk()?;
    (crc32_iscsi(content) == u32::from_le_bytes(*crc)).then_some(content)
}
