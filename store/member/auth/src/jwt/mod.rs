//! Signed tokens. A token contains the name of its user, the auth revision at which it was issued, and its expiry
//! time. Signed tokens are not replicated: any member with the key can check them.

mod cache;
mod claims;
mod key;

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex, MutexGuard};

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use detcd_config::JwtOptions;
use detcd_machine::Requester;
use detcd_runtime::Runtime;
use serde_json::{Value, json};

use self::cache::{Cache, Fingerprint};
use self::claims::Claims;
use self::key::Keys;
use super::{Owner, TokenError};

pub use self::key::KeyError;

/// Issues and checks signed tokens. Clones share the keys and the cache.
pub struct JwtTokens<R> {
    keys: Arc<Keys>,
    /// Holds only for `keys`, so other keys need a new cache.
    cache: Arc<Mutex<Cache>>,
    method: Arc<str>,
    ttl_secs: u64,
    runtime: PhantomData<fn() -> R>,
}

impl<R> Clone for JwtTokens<R> {
    fn clone(&self) -> Self {
        Self {
            keys: Arc::clone(&self.keys),
            cache: Arc::clone(&self.cache),
            method: Arc::clone(&self.method),
            ..*self
        }
    }
}

impl<R> fmt::Debug for JwtTokens<R> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("JwtTokens").field("method", &self.method).finish_non_exhaustive()
    }
}

impl<R: Runtime> JwtTokens<R> {
    /// Fails if a key does not fit the signing method, or if the two keys do not belong together.
    pub fn new(options: &JwtOptions) -> Result<Self, KeyError> {
        let JwtOptions { method, public_key, private_key, ttl } = options;
        let keys = Arc::new(Keys::new(method, public_key, private_key)?);
        Ok(Self {
            keys,
            cache: Arc::default(),
            method: method.as_str().into(),
            ttl_secs: ttl.as_secs(),
            runtime: PhantomData,
        })
    }

    pub(super) fn issue(&self, user: &str, auth_revision: u64) -> Result<String, TokenError> {
        if !self.keys.can_sign() {
            return Err(TokenError::VerifyOnly);
        }
        let ends = R::wall_clock().as_secs().saturating_add(self.ttl_secs);
        let header = json!({ "alg": *self.method, "typ": "JWT" });
        let claims = json!({ "username": user, "revision": auth_revision, "exp": ends });
        let signed = [header, claims].map(|part| BASE64.encode(part.to_string())).join(".");
        let signature = self.keys.sign(signed.as_bytes());
        let failed = || TokenError::Signing(format!("the key cannot sign with {}", self.method));
        Ok(format!("{signed}.{}", BASE64.encode(signature.ok_or_else(failed)?)))
    }

    /// The configured method verifies the signature. A token cannot choose another one.
    fn verified_claims(&self, token: &[u8]) -> Option<Claims> {
        let (signed, signature) = str::from_utf8(token).ok()?.rsplit_once('.')?;
        if !self.keys.verifies(signed.as_bytes(), &BASE64.decode(signature).ok()?) {
            return None;
        }
        let (header, claims) = signed.split_once('.')?;
        let header: Value = serde_json::from_slice(&BASE64.decode(header).ok()?).ok()?;
        if header["alg"] != *self.method {
            return None;
        }
        serde_json::from_slice(&BASE64.decode(claims).ok()?).ok()
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().expect("no panic happens while the lock is held")
    }

    /// Wrong signatures are not cached, so that a client without a login cannot evict tokens.
    fn claims(&self, token: &[u8]) -> Option<Claims> {
        let fingerprint = Fingerprint::of(token);
        let cached = self.cache().get(fingerprint);
        cached.or_else(|| {
            let claims = self.verified_claims(token)?;
            self.cache().insert(fingerprint, claims.clone());
            Some(claims)
        })
    }

    /// Verifies a token and returns its user. Returns [`Owner::Nobody`] if the signature is wrong, or if the token has
    /// expired or is not valid yet.
    pub(super) fn owner(&self, token: &[u8]) -> Owner {
        match self.claims(token) {
            Some(claims) if claims.is_valid_at(R::wall_clock().as_secs()) => {
                let Claims { username: name, revision: auth_revision, .. } = claims;
                Owner::Requester(Requester::User { name, auth_revision })
            }
            _ => Owner::Nobody,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    fn tokens(secret: &str, ttl_secs: u64) -> JwtTokens<TokioRuntime> {
        let options = JwtOptions {
            method: "HS256".to_owned(),
            public_key: Vec::new(),
            private_key: secret.as_bytes().to_vec(),
            ttl: Duration::from_secs(ttl_secs),
        };
        JwtTokens::new(&options).unwrap()
    }

    #[test]
    fn a_cached_token_is_not_verified_again() {
        let (ours, others) = (tokens("one", 300), tokens("two", 300));
        let token = ours.issue("alice", 3).unwrap().into_bytes();
        let alice =
            Owner::Requester(Requester::User { name: "alice".to_owned(), auth_revision: 3 });
        // This clone has the wrong keys, so it can know the token only from the cache.
        let clone = JwtTokens { keys: others.keys, ..ours.clone() };
        assert_eq!(clone.owner(&token), Owner::Nobody);
        assert_eq!(ours.owner(&token), alice);
        assert_eq!(clone.owner(&token), alice);
    }

    #[test]
    fn new_keys_refuse_a_token_that_was_cached() {
        let old = tokens("one", 300);
        let token = old.issue("alice", 3).unwrap().into_bytes();
        assert_ne!(old.owner(&token), Owner::Nobody);
        let new = tokens("two", 300);
        assert_eq!(new.owner(&token), Owner::Nobody);
        assert_eq!(new.cache().get(Fingerprint::of(&token)), None);
    }

    #[test]
    fn a_cached_token_is_refused_after_its_expiry() {
        let ours = tokens("one", 0);
        let token = ours.issue("alice", 3).unwrap().into_bytes();
        assert!(ours.claims(&token).is_some());
        assert!(ours.cache().get(Fingerprint::of(&token)).is_some());
        assert_eq!(ours.owner(&token), Owner::Nobody);
    }
}
