//! Signed tokens (G80). A token contains the name of its user, the auth revision at which it was issued, and its expiry
//! time. Members store no signed tokens: any member with the key can check them.
//!
//! The `jsonwebtoken` library signs tokens and verifies signatures. Its expiry check is disabled because it reads the
//! system clock; this module checks expiry against `Runtime::wall_clock`.
//!
//! The signing method `ES512` is not available, because `jsonwebtoken` does not support it.

mod claims;
mod key;

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use detcd_machine::Requester;
use jsonwebtoken::{Algorithm, Header, Validation};
use serde_json::json;

use self::claims::Claims;
pub use self::key::KeyError;
use self::key::Keys;
use super::{Owner, TokenError};
use crate::config::JwtOptions;
use crate::runtime::Runtime;

/// Issues and checks signed tokens. Clones share the keys.
pub struct JwtTokens<R> {
    keys: Arc<Keys>,
    algorithm: Algorithm,
    ttl_secs: u64,
    runtime: PhantomData<fn() -> R>,
}

impl<R> Clone for JwtTokens<R> {
    fn clone(&self) -> Self {
        Self { keys: Arc::clone(&self.keys), ..*self }
    }
}

impl<R> fmt::Debug for JwtTokens<R> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("JwtTokens").field("algorithm", &self.algorithm).finish_non_exhaustive()
    }
}

impl<R: Runtime> JwtTokens<R> {
    /// Fails if a key does not fit the signing method, or if the two keys do not belong together.
    pub fn new(options: &JwtOptions) -> Result<Self, KeyError> {
        let algorithm = key::algorithm(&options.method)?;
        let keys = Arc::new(Keys::new(algorithm, &options.public_key, &options.private_key)?);
        Ok(Self { keys, algorithm, ttl_secs: options.ttl.as_secs(), runtime: PhantomData })
    }

    pub(super) fn issue(&self, user: &str, auth_revision: u64) -> Result<String, TokenError> {
        let key = self.keys.private.as_ref().ok_or(TokenError::VerifyOnly)?;
        let ends = R::wall_clock().as_secs().saturating_add(self.ttl_secs);
        let claims = json!({ "username": user, "revision": auth_revision, "exp": ends });
        jsonwebtoken::encode(&Header::new(self.algorithm), &claims, key)
            .map_err(|error| TokenError::Signing(error.to_string()))
    }

    /// Verifies a token and returns its user. Returns [`Owner::Nobody`] if the signature is wrong, or if the token has
    /// expired or is not valid yet.
    pub(super) fn owner(&self, token: &[u8]) -> Owner {
        let mut validation = Validation::new(self.algorithm);
        validation.required_spec_claims.clear();
        validation.validate_exp = false;
        validation.validate_aud = false;
        let decoded = jsonwebtoken::decode::<Claims>(token, &self.keys.public, &validation);
        match decoded.map(|data| data.claims) {
            Ok(claims) if claims.is_valid_at(R::wall_clock().as_secs()) => {
                let Claims { username: name, revision: auth_revision, .. } = claims;
                Owner::Requester(Requester::User { name, auth_revision })
            }
            _ => Owner::Nobody,
        }
    }
}
