//! Reads DER by the rule of Go's `cryptobyte`. Every certificate, key and revocation list is read through this module.
//!
//! A value must have exactly the expected tag and its shortest encoding. A list is read to its end, and one invalid
//! item makes the whole input invalid. Only what follows the last known field of a record is ignored, as in Go.
//!
//! The X.509 libraries do not fit. `x509-parser` ends a list silently at an invalid item. The types of the `der` crate
//! sort sets, which changes the last common name, and refuse tags and years that Go accepts.

use rsa::BigUint;
use rsa::pkcs1::der::{Decode as _, Length, Reader as _, SliceReader};

const BOOLEAN: u8 = 1;
pub(super) const INTEGER: u8 = 2;
const BIT_STRING: u8 = 3;
pub(super) const OCTET_STRING: u8 = 4;
pub(super) const OBJECT_ID: u8 = 6;
pub(super) const ENUMERATED: u8 = 10;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
/// A whole element, with its tag and length.
pub(super) const NULL: &[u8] = &[5, 0];

/// The tag `[number]` of a plain value.
pub(super) const fn primitive(number: u8) -> u8 {
    0x80 | number
}

/// The tag `[number]` of a value that contains others.
pub(super) const fn constructed(number: u8) -> u8 {
    0xa0 | number
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Invalid;

pub(super) fn ensure(is_valid: bool) -> Result<(), Invalid> {
    is_valid.then_some(()).ok_or(Invalid)
}

/// The bytes that are not read yet.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Reader<'a>(pub(super) &'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn is_at(self, tag: u8) -> bool {
        self.0.first() == Some(&tag)
    }

    /// Returns the tag and the content of the next element.
    pub(super) fn any(&mut self) -> Result<(u8, &'a [u8]), Invalid> {
        const LONG_TAG: u8 = 0x1f;
        let (&tag, rest) = self.0.split_first().ok_or(Invalid)?;
        ensure(tag & LONG_TAG != LONG_TAG)?;
        let mut header = SliceReader::new(rest).map_err(|_| Invalid)?;
        let length = Length::decode(&mut header).map_err(|_| Invalid)?;
        let content = header.read_slice(length).map_err(|_| Invalid)?;
        self.0 = &rest[u32::from(header.position()) as usize..];
        Ok((tag, content))
    }

    /// Returns the next element with its tag and length.
    pub(super) fn encoded(&mut self) -> Result<&'a [u8], Invalid> {
        let all = self.0;
        self.any()?;
        Ok(&all[..all.len() - self.0.len()])
    }

    /// Returns the content of the next element.
    pub(super) fn read(&mut self, tag: u8) -> Result<Self, Invalid> {
        ensure(self.is_at(tag))?;
        Ok(Self(self.any()?.1))
    }

    /// Like [`Self::read`], but nothing may follow the element.
    pub(super) fn only(mut self, tag: u8) -> Result<Self, Invalid> {
        let content = self.read(tag)?;
        ensure(self.is_empty()).map(|()| content)
    }

    /// Calls `read` with `tag` if the next element has that tag.
    pub(super) fn optional<T>(
        &mut self,
        tag: u8,
        read: impl FnOnce(&mut Self, u8) -> Result<T, Invalid>,
    ) -> Result<Option<T>, Invalid> {
        self.is_at(tag).then(|| read(self, tag)).transpose()
    }

    /// Parses all remaining elements with `item`. Each call of `item` must consume input, or the loop never ends.
    pub(super) fn list<T>(
        mut self,
        mut item: impl FnMut(&mut Self) -> Result<T, Invalid>,
    ) -> Result<Vec<T>, Invalid> {
        std::iter::from_fn(|| (!self.is_empty()).then(|| item(&mut self))).collect()
    }

    /// Reads a list of sequences, and calls `record` with the content of each.
    pub(super) fn records<T>(
        self,
        mut record: impl FnMut(Self) -> Result<T, Invalid>,
    ) -> Result<Vec<T>, Invalid> {
        self.list(|rest| record(rest.read(SEQUENCE)?))
    }

    /// Reads a boolean that is false by default.
    pub(super) fn flag(&mut self) -> Result<bool, Invalid> {
        match self.optional(BOOLEAN, Self::read)? {
            None | Some(Self([0])) => Ok(false),
            Some(Self([0xff])) => Ok(true),
            Some(_) => Err(Invalid),
        }
    }

    /// Returns whether the number is negative, and its bytes in two's complement.
    fn integer(&mut self, tag: u8) -> Result<(bool, &'a [u8]), Invalid> {
        match self.read(tag)?.0 {
            [] | [0, 0..=0x7f, ..] | [0xff, 0x80..=0xff, ..] => Err(Invalid),
            bytes @ [first, ..] => Ok((*first >= 0x80, bytes)),
        }
    }

    pub(super) fn number(&mut self, tag: u8) -> Result<i64, Invalid> {
        let (is_negative, bytes) = self.integer(tag)?;
        ensure(bytes.len() <= size_of::<i64>())?;
        Ok(bytes.iter().fold(-i64::from(is_negative), |high, low| high << 8 | i64::from(*low)))
    }

    /// Returns whether the number is negative, and its absolute value without leading zeros.
    pub(super) fn large_number(&mut self) -> Result<(bool, Vec<u8>), Invalid> {
        let (is_negative, bytes) = self.integer(INTEGER)?;
        if !is_negative {
            return Ok((false, bytes.strip_prefix(&[0]).unwrap_or(bytes).to_vec()));
        }
        let inverted: Vec<u8> = bytes.iter().map(|byte| !byte).collect();
        Ok((true, (BigUint::from_bytes_be(&inverted) + 1_u8).to_bytes_be()))
    }

    pub(super) fn positive_number(&mut self) -> Result<Vec<u8>, Invalid> {
        let (is_negative, bytes) = self.large_number()?;
        ensure(!is_negative && !bytes.is_empty()).map(|()| bytes)
    }

    /// Returns the bytes of a bit string, and the number of unused bits at their end.
    pub(super) fn bits(&mut self) -> Result<(&'a [u8], u8), Invalid> {
        let (&unused, bytes) = self.read(BIT_STRING)?.0.split_first().ok_or(Invalid)?;
        let zeros = bytes.last().map_or(0, |last| last.trailing_zeros().min(7));
        ensure(u32::from(unused) <= zeros).map(|()| (bytes, unused))
    }

    /// Reads a key or a signature. Like Go, it moves the unused bits to the front.
    pub(super) fn aligned_bits(&mut self) -> Result<Vec<u8>, Invalid> {
        let (bytes, unused) = self.bits()?;
        let pairs = [&0].into_iter().chain(bytes).zip(bytes);
        Ok(pairs.map(|(high, low)| (u16::from_be_bytes([*high, *low]) >> unused) as u8).collect())
    }

    /// Reads an object identifier whose numbers may have any size, as in a UUID. Returns its content.
    pub(super) fn long_id(&mut self) -> Result<&'a [u8], Invalid> {
        let id = self.read(OBJECT_ID)?.0;
        let is_complete = id.last().is_some_and(|last| *last < 0x80);
        ensure(is_complete && numbers(id).all(|number| number[0] != 0x80)).map(|()| id)
    }

    /// Reads an object identifier whose numbers have at most 31 bits. Returns its content.
    pub(super) fn id(&mut self) -> Result<&'a [u8], Invalid> {
        let id = self.long_id()?;
        let is_short = |number: &[u8]| number.len() < 5 || (number.len() == 5 && number[0] < 0x88);
        ensure(numbers(id).all(is_short)).map(|()| id)
    }
}

fn numbers(id: &[u8]) -> impl Iterator<Item = &[u8]> {
    id.split_inclusive(|byte| *byte < 0x80)
}

/// Formats a result of [`Reader::id`], such as `2.5.29.17`.
pub(super) fn dotted(id: &[u8]) -> String {
    let value = |bytes: &[u8]| bytes.iter().fold(0, |high, low| high << 7 | u32::from(low & 0x7f));
    let mut all = numbers(id).map(value);
    let both = all.next().unwrap_or(0);
    let first = (both / 40).min(2);
    let all = [first, both - 40 * first].into_iter().chain(all);
    all.map(|number| number.to_string()).collect::<Vec<_>>().join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_element_has_a_short_tag_and_the_shortest_length() {
        let mut reader = Reader(&[4, 1, 7, 9]);
        assert_eq!((reader.any(), reader.0), (Ok((4, &[7][..])), &[9][..]));
        let invalid: [&[u8]; 5] = [&[4], &[4, 2, 7], &[4, 0x81, 1, 7], &[4, 0x80, 0, 0], &[31, 0]];
        for bytes in invalid {
            assert_eq!(Reader(bytes).any(), Err(Invalid), "{bytes:?}");
        }
    }

    #[test]
    fn one_invalid_item_makes_a_list_invalid() {
        let numbers = |bytes: &[u8]| Reader(bytes).list(|rest| rest.number(INTEGER));
        assert_eq!(numbers(&[2, 1, 5, 2, 2, 0xff, 0x7f, 2, 2, 0, 0x80]), Ok(vec![5, -129, 128]));
        for item in [&[2, 0][..], &[2, 2, 0, 1], &[2, 2, 0xff, 0x80], &[0x82, 1, 1], &[2]] {
            assert_eq!(numbers(&[&[2, 1, 5], item].concat()), Err(Invalid), "{item:?}");
        }
    }

    #[test]
    fn values_are_decoded() {
        assert_eq!(Reader(&[1, 1, 0xff]).flag(), Ok(true));
        assert_eq!(Reader(&[1, 1, 1]).flag(), Err(Invalid));
        assert_eq!(Reader(&[2, 2, 0xff, 0]).large_number(), Ok((true, vec![1, 0])));
        assert_eq!(Reader(&[3, 3, 4, 0x12, 0x30]).aligned_bits(), Ok(vec![0x01, 0x23]));
        assert_eq!(Reader(&[3, 2, 4, 0x18]).bits(), Err(Invalid));
        let largest = Reader(&[6, 7, 0x88, 0x37, 0x87, 0xff, 0xff, 0xff, 0x7f]).id();
        assert_eq!(largest.map(dotted).as_deref(), Ok("2.999.2147483647"));
        assert_eq!(Reader(&[6, 6, 0x2a, 0x88, 0x80, 0x80, 0x80, 0]).id(), Err(Invalid));
    }
}
