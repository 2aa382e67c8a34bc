//! The subject or the issuer of a certificate.

use super::der::{Invalid, Reader, SEQUENCE, SET};

/// 2.5.4.3.
const COMMON_NAME: &[u8] = &[0x55, 4, 3];

const UTF8_STRING: u8 = 12;
const NUMERIC_STRING: u8 = 18;
const PRINTABLE_STRING: u8 = 19;
const T61_STRING: u8 = 20;
const IA5_STRING: u8 = 22;
const BMP_STRING: u8 = 30;

/// Returns the name in DER, and its last common name, which is empty if it has none.
pub(super) fn read(reader: &mut Reader<'_>) -> Result<(Vec<u8>, String), Invalid> {
    let encoded = reader.encoded()?;
    let sets = Reader(encoded).read(SEQUENCE)?.list(|rest| rest.read(SET)?.records(attribute))?;
    let last = sets.into_iter().flatten().rfind(|(id, _)| *id == COMMON_NAME);
    Ok((encoded.to_vec(), last.map(|(_, text)| text).unwrap_or_default()))
}

fn attribute(mut fields: Reader<'_>) -> Result<(&[u8], String), Invalid> {
    let (id, (tag, bytes)) = (fields.id()?, fields.any()?);
    Ok((id, text(tag, bytes).ok_or(Invalid)?))
}

fn text(tag: u8, bytes: &[u8]) -> Option<String> {
    let latin_1 = |is_allowed: fn(&u8) -> bool| {
        bytes.iter().all(is_allowed).then(|| bytes.iter().copied().map(char::from).collect())
    };
    match tag {
        UTF8_STRING => String::from_utf8(bytes.to_vec()).ok(),
        T61_STRING => latin_1(|_| true),
        IA5_STRING => latin_1(u8::is_ascii),
        NUMERIC_STRING => latin_1(|byte| byte.is_ascii_digit() || *byte == b' '),
        PRINTABLE_STRING => {
            latin_1(|byte| byte.is_ascii_alphanumeric() || b" &'()*+,-./:=?".contains(byte))
        }
        BMP_STRING => {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        [&[tag, content.len() as u8], &content[..]].concat()
    }

    fn named(tag: u8, name: &str) -> Vec<u8> {
        element(SEQUENCE, &[&element(6, &[COMMON_NAME]), &element(tag, &[name.as_bytes()])])
    }

    #[test]
    fn the_last_common_name_counts_whatever_precedes_it() {
        let common_name =
            |sets: &[&[u8]]| read(&mut Reader(&element(SEQUENCE, sets))).map(|(_, name)| name);
        let (root, alice) = (named(UTF8_STRING, "root"), named(UTF8_STRING, "alice"));
        let (first, last) = (element(SET, &[&root]), element(SET, &[&alice]));
        assert_eq!(common_name(&[&first, &[SET, 0], &last]).as_deref(), Ok("alice"));
        assert_eq!(common_name(&[&element(SET, &[&alice, &root])]).as_deref(), Ok("root"));
        assert_eq!(common_name(&[]).as_deref(), Ok(""));
        let mistagged = element(SET, &[&named(0x80 | UTF8_STRING, "root")]);
        for invalid in [&[4, 1, b'x'][..], &[SET, 2, SEQUENCE, 0], &mistagged] {
            assert_eq!(common_name(&[&first, invalid, &last]), Err(Invalid), "{invalid:?}");
        }
    }
}
