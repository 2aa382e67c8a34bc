//! Remembers the claims of verified tokens, because a signature check costs more than most requests.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};

use super::claims::Claims;

const TOKENS_MAX: usize = 10_000;
/// The user's name is the only part of an entry whose size varies.
const NAME_BYTES_MAX: usize = 1 << 20;

/// Stands for a whole token. Comparing the tokens themselves would reveal their prefixes through the time of a lookup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Fingerprint([u8; 32]);

impl Fingerprint {
    pub(super) fn of(token: &[u8]) -> Self {
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest(&SHA256, token).as_ref());
        Self(bytes)
    }
}

/// An entry proves only that the signature is right. The token may have expired since.
#[derive(Default)]
pub(super) struct Cache {
    claims: BTreeMap<Fingerprint, Claims>,
    name_bytes: usize,
}

impl Cache {
    pub(super) fn get(&self, token: Fingerprint) -> Option<Claims> {
        self.claims.get(&token).cloned()
    }

    pub(super) fn insert(&mut self, token: Fingerprint, claims: Claims) {
        let bytes = claims.username.len();
        if bytes > NAME_BYTES_MAX || self.claims.contains_key(&token) {
            return;
        }
        while self.claims.len() >= TOKENS_MAX || self.name_bytes + bytes > NAME_BYTES_MAX {
            self.evict_after(token);
        }
        self.name_bytes += bytes;
        self.claims.insert(token, claims);
    }

    /// The next fingerprint is as good as a random choice. Evicting the oldest entry would make every lookup miss when
    /// slightly too many clients take turns.
    fn evict_after(&mut self, token: Fingerprint) {
        let next = self.claims.range(token..).next().or_else(|| self.claims.first_key_value());
        let next = *next.expect("a full cache has an entry").0;
        self.name_bytes -= self.claims.remove(&next).map_or(0, |claims| claims.username.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(number: usize) -> Fingerprint {
        Fingerprint::of(&number.to_le_bytes())
    }

    fn claims(name_bytes: usize) -> Claims {
        let claims = serde_json::json!({ "username": "a".repeat(name_bytes), "revision": 3 });
        serde_json::from_value(claims).unwrap()
    }

    fn filled(tokens: usize, name_bytes: usize) -> Cache {
        let mut cache = Cache::default();
        for number in 0..tokens {
            assert_eq!(cache.get(token(number)), None);
            cache.insert(token(number), claims(name_bytes));
            assert_eq!(cache.get(token(number)), Some(claims(name_bytes)));
        }
        cache
    }

    #[test]
    fn the_number_of_tokens_is_bounded() {
        let cache = filled(TOKENS_MAX + 100, 5);
        assert_eq!((cache.claims.len(), cache.name_bytes), (TOKENS_MAX, 5 * TOKENS_MAX));
    }

    #[test]
    fn the_bytes_of_names_are_bounded() {
        let mut cache = filled(20, NAME_BYTES_MAX / 4);
        assert_eq!((cache.claims.len(), cache.name_bytes), (4, NAME_BYTES_MAX));
        cache.insert(token(20), claims(NAME_BYTES_MAX + 1));
        assert_eq!((cache.claims.len(), cache.get(token(20))), (4, None));
        cache.insert(token(21), claims(NAME_BYTES_MAX));
        assert_eq!((cache.claims.len(), cache.name_bytes), (1, NAME_BYTES_MAX));
    }

    #[test]
    fn a_token_that_two_requests_verify_at_once_counts_once() {
        let mut cache = filled(1, 5);
        cache.insert(token(0), claims(5));
        assert_eq!((cache.claims.len(), cache.name_bytes), (1, 5));
    }
}
