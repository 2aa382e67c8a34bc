//! Finds the keys that count towards a limit. Keys have no owner, so a user has all keys that the user may write.

use bytes::Bytes;
use detcd_config::LimitSubject;
use detcd_machine::{Auth, Permission, PermissionKind};

/// The first key, and the excluded end if there is one.
pub(super) type KeyRange = (Bytes, Option<Bytes>);

/// The ranges are sorted, and do not overlap.
pub(super) fn of(subject: &LimitSubject, auth: &Auth) -> Vec<KeyRange> {
    match subject {
        LimitSubject::Prefix(prefix) => {
            let mut end = prefix.as_bytes().to_vec();
            // UTF-8 has no byte 255.
            end.last_mut().into_iter().for_each(|last| *last += 1);
            vec![(prefix.clone().into(), Some(end.into()))]
        }
        LimitSubject::User(name) => {
            let roles = auth.users().get(name).map_or(&[][..], |user| &user.roles);
            if roles.iter().any(|role| role == "root") {
                return vec![(Bytes::from_static(&[0]), None)];
            }
            writable(
                roles
                    .iter()
                    .filter_map(|role| auth.roles().get(role))
                    .flat_map(|it| &it.permissions),
            )
        }
    }
}

pub(super) fn contain(ranges: &[KeyRange], key: &Bytes) -> bool {
    let begun = &ranges[..ranges.partition_point(|(start, _)| start <= key)];
    begun.last().is_some_and(|(_, end)| end.as_ref().is_none_or(|end| key < end))
}

fn writable<'a>(permissions: impl Iterator<Item = &'a Permission>) -> Vec<KeyRange> {
    let range = |Permission { key, range_end, .. }: &Permission| match range_end[..] {
        [] => (key.clone(), Some([key, &[0][..]].concat().into())),
        [0] => (key.clone(), None),
        _ => (key.clone(), Some(range_end.clone())),
    };
    let mut ranges: Vec<KeyRange> =
        permissions.filter(|it| it.kind != PermissionKind::Read).map(range).collect();
    ranges.sort();
    ranges.dedup_by(|(start, end), (_, earlier_end)| {
        let overlaps = earlier_end.as_ref().is_none_or(|earlier_end| *start <= *earlier_end);
        if overlaps {
            *earlier_end = earlier_end.take().zip(end.take()).map(|(one, other)| one.max(other));
        }
        overlaps
    });
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_writable_key_counts_once() {
        use PermissionKind::{Read, ReadWrite, Write};
        let permissions = [
            (Write, "y", "z"),
            (Write, "b", "d"),
            (ReadWrite, "a", "c"),
            (Write, "b", ""),
            (Read, "d", "k"),
            (Write, "k", ""),
            (Write, "x", "\0"),
        ];
        let permissions = permissions.map(|(kind, key, end)| Permission {
            kind,
            key: key.into(),
            range_end: end.into(),
        });
        let expected = [("a", Some("d")), ("k", Some("k\0")), ("x", None)];
        assert_eq!(
            writable(permissions.iter()),
            expected.map(|(start, end)| (Bytes::from(start), end.map(Bytes::from)))
        );
    }
}
