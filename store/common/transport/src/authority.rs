//! Removes an `:authority` that is no valid URI authority from the header blocks of a client.
//!
//! gRPC clients put anything there: a socket path, a list of endpoints, or nothing. etcd ignores the value, but h2
//! resets the stream, and has no setting to allow it. h2 does accept a request without `:authority`.
//!
//! HPACK (RFC 7541) lets a header refer to an earlier one by its position in a table. A removed header is missing in
//! h2's table, so later positions are adjusted. h2's table has at least the room of the client's, and so never evicts
//! an entry too early. Other headers are not decoded.

use std::borrow::Cow;
use std::collections::VecDeque;

use httlib_huffman::DecoderSpeed;
use http::uri::Authority;

/// The position of `:authority` in the static table, where its value is empty.
const STATIC_AUTHORITY: usize = 1;
const FIRST_DYNAMIC: usize = 62;
/// The table has 4096 bytes, and an entry takes at least 32.
const ENTRIES_MAX: usize = 128;
const NAME: &[u8] = b":authority";
const HUFFMAN_NAME: &[u8] = &[0xb8, 0x3b, 0x53, 0x39, 0xec, 0x32, 0x7d, 0x7f];
/// A longer value is removed unseen. A host name has at most 255 bytes.
const VALUE_BYTES_MAX: usize = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Entry {
    Other,
    Authority,
    Removed,
}

/// Follows the dynamic table of one connection.
#[derive(Debug, Default)]
pub(super) struct Authorities {
    /// Newest first. It may have entries that the client has evicted and never refers to again.
    table: VecDeque<Entry>,
    /// Whether the table has ever had a removed entry.
    has_removed: bool,
}

impl Authorities {
    /// Returns the next header block as h2 must see it, or `None` if the block is malformed.
    pub(super) fn clean<'a>(&mut self, block: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let mut reader = Reader { block, at: 0 };
        // `cleaned` replaces the block up to `copied`.
        let (mut cleaned, mut copied): (Vec<u8>, usize) = (Vec::new(), 0);
        while let Some(&first) = block.get(reader.at) {
            let begin = reader.at;
            let mask: u8 = match first {
                0x80.. => 0x7f,
                0x40.. => 0x3f,
                0x20.. => {
                    reader.integer(0x1f)?; // A new size of the table.
                    continue;
                }
                _ => 0x0f,
            };
            let (index, index_end) = (reader.integer(mask)?, reader.at);
            let (named, adjusted) = self.look_up(index)?;
            let entry = if first >= 0x80 { named } else { reader.literal(index, named)? };
            if entry == Entry::Removed {
                cleaned.extend(&block[copied..begin]);
                copied = reader.at;
            } else if adjusted != index {
                cleaned.extend(&block[copied..begin]);
                cleaned.extend(integer(first & !mask, mask, adjusted));
                copied = index_end;
            }
            if mask == 0x3f {
                self.table.truncate(ENTRIES_MAX - 1);
                self.table.push_front(entry);
                self.has_removed |= entry == Entry::Removed;
            }
        }
        if copied == 0 {
            return Some(Cow::Borrowed(block));
        }
        cleaned.extend(&block[copied..]);
        Some(Cow::Owned(cleaned))
    }

    /// Returns the entry at the client's `index`, and an index at which h2 finds its name.
    fn look_up(&self, index: usize) -> Option<(Entry, usize)> {
        let Some(position) = index.checked_sub(FIRST_DYNAMIC) else {
            return Some((
                if index == STATIC_AUTHORITY { Entry::Removed } else { Entry::Other },
                index,
            ));
        };
        Some(match *self.table.get(position)? {
            Entry::Removed => (Entry::Removed, STATIC_AUTHORITY),
            entry if self.has_removed => {
                let newer = self.table.iter().take(position);
                (entry, index - newer.filter(|newer| **newer == Entry::Removed).count())
            }
            entry => (entry, index),
        })
    }
}

struct Reader<'a> {
    block: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    fn byte(&mut self) -> Option<u8> {
        self.at += 1;
        self.block.get(self.at - 1).copied()
    }

    /// Reads an integer that begins in the bits `mask` of the next byte. Like h2, it accepts at most five bytes.
    fn integer(&mut self, mask: u8) -> Option<usize> {
        let mut value = usize::from(self.byte()? & mask);
        if value < mask.into() {
            return Some(value);
        }
        for shift in [0, 7, 14, 21] {
            let byte = self.byte()?;
            value += usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(value);
            }
        }
        None
    }

    /// Returns whether the string is Huffman-coded, and its bytes.
    fn string(&mut self) -> Option<(bool, &'a [u8])> {
        let is_coded = *self.block.get(self.at)? >= 0x80;
        let length = self.integer(0x7f)?;
        self.at += length;
        Some((is_coded, self.block.get(self.at - length..self.at)?))
    }

    /// Reads the rest of a header whose name is that of the entry `named`, or follows if `index` is 0.
    fn literal(&mut self, index: usize, named: Entry) -> Option<Entry> {
        let is_authority = match index {
            0 => matches!(self.string()?, (false, NAME) | (true, HUFFMAN_NAME)),
            _ => named != Entry::Other,
        };
        let value = self.string()?;
        Some(match is_authority {
            false => Entry::Other,
            true if is_valid(value) => Entry::Authority,
            true => Entry::Removed,
        })
    }
}

fn is_valid((is_coded, bytes): (bool, &[u8])) -> bool {
    if bytes.len() > VALUE_BYTES_MAX {
        return false;
    }
    let mut decoded: Vec<u8> = Vec::new();
    if is_coded && httlib_huffman::decode(bytes, &mut decoded, DecoderSpeed::OneBit).is_err() {
        return false;
    }
    Authority::try_from(if is_coded { &decoded } else { bytes }).is_ok()
}

fn integer(flags: u8, mask: u8, value: usize) -> Vec<u8> {
    let low = |value: usize| value.to_le_bytes()[0];
    let Some(mut rest) = value.checked_sub(mask.into()) else { return vec![flags | low(value)] };
    let mut bytes = vec![flags | mask];
    while rest >= 0x80 {
        bytes.push(low(rest) | 0x80);
        rest >>= 7;
    }
    bytes.push(low(rest));
    bytes
}
