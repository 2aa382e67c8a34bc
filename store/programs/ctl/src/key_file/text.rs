//! Reads a text file in the encodings that editors and shells write.

use std::io::{self, Read};
use std::path::Path;

const BYTES_MAX: u64 = 1 << 30;

pub(super) fn read(path: &Path) -> Result<String, String> {
    read_at_most(open(path).map_err(|error| error.to_string())?, BYTES_MAX)
}

fn read_at_most(input: impl Read, bytes_max: u64) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = input.take(bytes_max + 1).read_to_end(&mut bytes);
    if read.map_err(|error| error.to_string())? as u64 > bytes_max {
        return Err(format!("the file has more than {bytes_max} bytes; split it by prefix"));
    }
    let advice = "save it as UTF-8, or use detcdutl snapshot restore if it is a snapshot";
    decode(bytes).ok_or_else(|| format!("the file is not UTF-8 text; {advice}"))
}

#[expect(clippy::disallowed_types, reason = "the tool reads the user's files")]
fn open(path: &Path) -> io::Result<Box<dyn Read>> {
    Ok(if path.as_os_str() == "-" {
        Box::new(io::stdin())
    } else {
        Box::new(std::fs::File::open(path)?)
    })
}

fn decode(bytes: Vec<u8>) -> Option<String> {
    let text = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] => String::from_utf8(rest.to_vec()).ok(),
        _ => String::from_utf8(bytes).ok(),
    };
    // Reject NUL bytes, because the YAML parser would treat one as the end of the file.
    text.filter(|text| !text.contains('\0'))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Option<String> {
    let (pairs, []) = bytes.as_chunks::<2>() else { return None };
    char::decode_utf16(pairs.iter().copied().map(unit)).map(Result::ok).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_input_is_refused_and_not_cut() {
        assert_eq!(read_at_most(&b"abc"[..], 3).unwrap(), "abc");
        assert!(read_at_most(io::repeat(b'a'), 3).unwrap_err().contains("more than 3 bytes"));
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        for bytes in
            [&b"\xc3\xa9"[..], b"\xef\xbb\xbf\xc3\xa9", b"\xff\xfe\xe9\0", b"\xfe\xff\0\xe9"]
        {
            assert_eq!(decode(bytes.to_vec()).as_deref(), Some("é"));
        }
        for bytes in [&b"\xe9"[..], b"a\0", b"\xff\xfea"] {
            assert_eq!(decode(bytes.to_vec()), None);
        }
    }
}
