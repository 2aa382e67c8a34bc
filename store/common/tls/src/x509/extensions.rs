//! The extensions that Go reads (RFC 5280, 4.2). One that detcd has no use for must still be valid.

use super::Usage;
use super::der::{
    INTEGER, Invalid, OBJECT_ID, OCTET_STRING, Reader, SEQUENCE, constructed, ensure, primitive,
};
use super::name_constraints::NameConstraints;
use super::names::{Names, URI};
use super::policies::Policies;

// The ids below 2.5.29.
const SUBJECT_KEY_ID: &[u8] = &[0x55, 0x1d, 14];
const KEY_USAGE: &[u8] = &[0x55, 0x1d, 15];
const ALTERNATIVE_NAMES: &[u8] = &[0x55, 0x1d, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 30];
const DISTRIBUTION_POINTS: &[u8] = &[0x55, 0x1d, 31];
const POLICIES: &[u8] = &[0x55, 0x1d, 32];
const POLICY_MAPPINGS: &[u8] = &[0x55, 0x1d, 33];
pub(super) const AUTHORITY_KEY_ID: &[u8] = &[0x55, 0x1d, 35];
const POLICY_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 36];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 37];
const ANY_USAGE: &[u8] = &[0x55, 0x1d, 37, 0];
const INHIBIT_ANY_POLICY: &[u8] = &[0x55, 0x1d, 54];
// The ids below 1.3.6.1.5.5.7.
const AUTHORITY_INFO_ACCESS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 1];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

#[derive(Clone, Copy)]
pub(super) struct Extension<'a> {
    pub(super) id: &'a [u8],
    pub(super) is_critical: bool,
    pub(super) value: Reader<'a>,
}

impl<'a> Extension<'a> {
    /// Reads a sequence of extensions.
    pub(super) fn read_all(reader: &mut Reader<'a>) -> Result<Vec<Self>, Invalid> {
        reader.read(SEQUENCE)?.records(|mut fields| {
            let (id, is_critical) = (fields.id()?, fields.flag()?);
            Ok(Self { id, is_critical, value: fields.read(OCTET_STRING)? })
        })
    }

    pub(super) fn check_authority_key_id(mut self) -> Result<(), Invalid> {
        self.value.read(SEQUENCE)?.optional(primitive(0), Reader::read)?;
        ensure(!self.is_critical)
    }
}

/// What the extensions of a certificate say. The default is a certificate without any.
#[derive(Debug, Default)]
pub(crate) struct Extensions {
    pub(crate) names: Names,
    pub(super) is_ca: bool,
    pub(super) intermediates_max: Option<u64>,
    pub(super) lacks_key_cert_sign: bool,
    /// `None` if the extended key usage is not restricted.
    pub(super) usages: Option<Vec<Usage>>,
    pub(super) constraints: Option<NameConstraints>,
    pub(super) policies: Policies,
}

impl Extensions {
    /// Returns whether Go understands the extension.
    pub(super) fn add(&mut self, extension: Extension<'_>) -> Result<bool, Invalid> {
        let Extension { id, is_critical, mut value } = extension;
        match id {
            BASIC_CONSTRAINTS => {
                let mut fields = value.read(SEQUENCE)?;
                self.is_ca = fields.flag()?;
                let max = fields.optional(INTEGER, Reader::number)?;
                self.intermediates_max = max.map(u64::try_from).transpose().map_err(|_| Invalid)?;
            }
            KEY_USAGE => self.lacks_key_cert_sign = lacks_key_cert_sign(value.bits()?.0),
            EXTENDED_KEY_USAGE => self.usages = usages(&value.read(SEQUENCE)?.list(Reader::id)?),
            ALTERNATIVE_NAMES => {
                self.names = Names::read(value)?;
                return Ok(!self.names.is_empty());
            }
            NAME_CONSTRAINTS => {
                return Ok(self.constraints.insert(NameConstraints::read(value)?).are_understood());
            }
            POLICIES => {
                let all = value.read(SEQUENCE)?.records(|mut fields| fields.long_id())?;
                self.policies.own = all.iter().map(|id| id.to_vec()).collect();
                ensure(self.policies.own.len() == all.len())?;
            }
            POLICY_MAPPINGS => {
                let pair = |mut ids: Reader<'_>| {
                    Ok((ids.read(OBJECT_ID)?.0.to_vec(), ids.read(OBJECT_ID)?.0.to_vec()))
                };
                for (from, to) in value.read(SEQUENCE)?.records(pair)? {
                    self.policies.mappings.entry(from).or_default().insert(to);
                }
            }
            POLICY_CONSTRAINTS => {
                let mut fields = value.read(SEQUENCE)?;
                let mut next = |number| fields.optional(primitive(number), Reader::number);
                self.policies.required_after = next(0)?.and_then(limit);
                self.policies.no_mapping_after = next(1)?.and_then(limit);
            }
            INHIBIT_ANY_POLICY => self.policies.no_any_after = limit(value.number(INTEGER)?),
            DISTRIBUTION_POINTS => {
                value.read(SEQUENCE)?.records(check_distribution_point)?;
            }
            SUBJECT_KEY_ID => value.read(OCTET_STRING).and(ensure(!is_critical))?,
            AUTHORITY_KEY_ID => extension.check_authority_key_id()?,
            AUTHORITY_INFO_ACCESS => {
                value.read(SEQUENCE)?.records(check_access)?;
                ensure(!is_critical)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// Go reads only the first nine bits. If none of them is set, it allows every usage.
fn lacks_key_cert_sign(bits: &[u8]) -> bool {
    const KEY_CERT_SIGN: u8 = 0x04;
    let [first, second] = [0, 1].map(|index| bits.get(index).copied().unwrap_or(0));
    (first != 0 || second >= 0x80) && first & KEY_CERT_SIGN == 0
}

fn usages(ids: &[&[u8]]) -> Option<Vec<Usage>> {
    let known = [(SERVER_AUTH, Usage::Server), (CLIENT_AUTH, Usage::Client)].into_iter();
    let listed = known.filter_map(|(id, usage)| ids.contains(&id).then_some(usage));
    (!ids.is_empty() && !ids.contains(&ANY_USAGE)).then(|| listed.collect())
}

/// Go ignores a negative limit.
fn limit(number: i64) -> Option<u64> {
    number.try_into().ok()
}

fn check_distribution_point(mut fields: Reader<'_>) -> Result<(), Invalid> {
    if let Some(mut choice) = fields.optional(constructed(0), Reader::read)? {
        let mut names = choice.read(constructed(0))?;
        while names.optional(URI, Reader::read)?.is_some() {}
    }
    Ok(())
}

fn check_access(mut fields: Reader<'_>) -> Result<(), Invalid> {
    fields.id()?;
    fields.optional(URI, Reader::read).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(id: &[u8], value: &[u8]) -> Result<Extensions, Invalid> {
        let mut all = Extensions::default();
        all.add(Extension { id, is_critical: false, value: Reader(value) }).map(|_| all)
    }

    #[test]
    fn only_a_true_boolean_makes_a_ca() {
        let basic =
            |value| read(BASIC_CONSTRAINTS, value).map(|all| (all.is_ca, all.intermediates_max));
        assert_eq!(basic(&[0x30, 6, 1, 1, 0xff, 2, 1, 3]), Ok((true, Some(3))));
        assert_eq!(basic(&[0x30, 3, 0x81, 1, 0xff]), Ok((false, None)));
        assert_eq!(basic(&[0x30, 3, 1, 1, 1]), Err(Invalid));
        assert_eq!(basic(&[0x30, 6, 1, 1, 0xff, 2, 1, 0xff]), Err(Invalid));
    }

    #[test]
    fn an_unused_extension_must_be_valid() {
        let point = |length| [0x30, 9, 0x30, 7, 0xa0, 5, 0xa0, 3, URI, length, b'a'];
        assert!(read(DISTRIBUTION_POINTS, &point(1)).is_ok());
        assert!(read(DISTRIBUTION_POINTS, &point(2)).is_err());
    }

    #[test]
    fn usages_are_read_completely() {
        let client = [&[6, 8], CLIENT_AUTH].concat();
        let usages = |parts: &[&[u8]]| Ok(read(EXTENDED_KEY_USAGE, &parts.concat())?.usages);
        assert_eq!(usages(&[&[0x30, 10], &client]), Ok(Some(vec![Usage::Client])));
        assert_eq!(usages(&[&[0x30, 0]]), Ok(None));
        assert_eq!(usages(&[&[0x30, 13], &client, &[2, 1, 1]]), Err(Invalid));
        assert_eq!(usages(&[&[0x31, 0]]), Err(Invalid));
        let key_usages: [&[u8]; 4] = [&[0x80, 0, 4], &[0, 0x80], &[0x84], &[0, 0x40]];
        assert_eq!(key_usages.map(lacks_key_cert_sign), [true, true, false, false]);
    }
}
