//! Signed tokens. A token contains the name of its user, the auth revision at which it was issued, and its expiry
//! time. Members store no signed tokens: any member with the key can check them.

mod claims;
mod key;

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use detcd_config::JwtOptions;
use detcd_machine::Requester;
use detcd_runtime::Runtime;
use serde_json::{Value, json};

use self::claims::Claims;
use self::key::Keys;
use super::{Owner, TokenError};

pub use self::key::KeyError;

/// Issues and checks signed tokens. Clones share the keys.
pub struct JwtTokens<R> {
    keys: Arc<Keys>,
    method: Arc<str>,
    ttl_secs: u64,
    runtime: PhantomData<fn() -> R>,
}

impl<R> Clone for JwtTokens<R> {
    fn clone(&self) -> Self {
        Self { keys: Arc::clone(&self.keys), method: Arc::clone(&self.method), ..*self }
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

    /// Verifies a token and returns its user. Returns [`Owner::Nobody`] if the signature is wrong, or if the token has
    /// expired or is not valid yet.
    pub(super) fn owner(&self, token: &[u8]) -> Owner {
        match self.verified_claims(token) {
            Some(claims) if claims.is_valid_at(R::wall_clock().as_secs()) => {
                let Claims { username: name, revision: auth_revision, .. } = claims;
                Owner::Requester(Requester::User { name, auth_revision })
            }
            _ => Owner::Nobody,
        }
    }
}
