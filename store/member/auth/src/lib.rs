//! Authenticates users by their passwords and tokens.
//!
//! Permissions are not checked here: they are part of the replicated state machine. This package is independent of the
//! gRPC services and of Raft.

mod jwt;
mod local;
pub mod password;
mod simple;

use detcd_config::{AuthToken, Config};
use detcd_machine::{AuthCommand, Requester};
use detcd_runtime::Runtime;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue};
use tonic::metadata::MetadataMap;

pub use self::jwt::{JwtTokens, KeyError};
pub use self::local::LocalTokens;
pub use self::local::{ACCEPTS_LOCAL_TOKEN, LOCAL_TOKEN_PREFIX};
pub use self::simple::SimpleTokens;

/// The metadata keys that may contain a token, in order of precedence.
static TOKEN_KEYS: [HeaderName; 2] = [HeaderName::from_static("token"), AUTHORIZATION];

/// An optional, case-sensitive prefix of a token. As in etcd, it may appear in `token` as well as in `authorization`.
const SCHEME: &[u8] = b"Bearer ";

/// The metadata key for the user that the client's certificate names. Only [`certify`] may set it.
const CERTIFICATE_KEY: HeaderName = HeaderName::from_static("detcd-certificate-user");

/// How a request identifies its user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credential {
    None,
    Token(Vec<u8>),
    /// The common name in a verified certificate.
    Certificate(String),
}

impl Credential {
    /// Extracts the credential from a request's metadata. A token takes precedence over a certificate.
    pub fn of(metadata: &MetadataMap) -> Self {
        let headers: &HeaderMap = metadata.as_ref();
        if let Some(value) = TOKEN_KEYS.iter().find_map(|key| headers.get(key)) {
            let value = value.as_bytes();
            return Self::Token(value.strip_prefix(SCHEME).unwrap_or(value).to_vec());
        }
        let user = headers.get(CERTIFICATE_KEY).map(|user| user.as_bytes().to_vec());
        match user.map(String::from_utf8) {
            Some(Ok(user)) => Self::Certificate(user),
            _ => Self::None,
        }
    }
}

/// Stores the user from the client's certificate in a request header. Removes any value that the client sent in this
/// header, so the user cannot be forged.
pub fn certify(headers: &mut HeaderMap, user: Option<&str>) {
    headers.remove(CERTIFICATE_KEY);
    // A name with control characters is not a valid header value. It is dropped, because no user has such a name.
    if let Some(Ok(user)) = user.map(|user| HeaderValue::from_bytes(user.as_bytes())) {
        headers.insert(CERTIFICATE_KEY, user);
    }
}

/// Issues tokens and finds their owners. Clones share all data.
#[derive(Debug, Clone)]
pub enum Tokens<R: Runtime> {
    /// Random tokens. Each member knows a token after it has applied the entry that created it.
    Simple(SimpleTokens<R>),
    /// Signed tokens, which any member with the key can check.
    Jwt(JwtTokens<R>),
}

/// Why a token cannot be issued.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// This member has the public key but no private key.
    #[error("auth: token signing attempted with verify-only key")]
    VerifyOnly,
    #[error("auth: {0}")]
    Signing(String),
}

/// Decodes standard base64 with padding; `None` if the text is invalid.
pub fn decode_base64(text: &str) -> Option<Vec<u8>> {
    base64::Engine::decode(&base64::engine::general_purpose::STANDARD, text).ok()
}

/// The user that a token belongs to, as far as this member knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Owner {
    /// The token is unknown or expired.
    Nobody,
    /// The token names the log entry that created it, and this member has not applied that index yet. The caller must
    /// wait until the index is applied, then look the token up again.
    KnownAt(u64),
    /// The user of a simple token.
    User(String),
    /// The user of a signed token, with the auth revision at which the token was issued.
    Requester(Requester),
}

impl<R: Runtime> Tokens<R> {
    pub fn new(config: &Config) -> Result<Self, KeyError> {
        Ok(match &config.auth_token {
            AuthToken::Simple => Self::Simple(SimpleTokens::new(config.auth_token_ttl)),
            AuthToken::Jwt(options) => Self::Jwt(JwtTokens::new(options)?),
        })
    }

    /// Generates the random part of a simple token; empty for signed tokens. The proposed command must contain this
    /// part, so that all members create the same token.
    pub fn draw(&self) -> String {
        match self {
            Self::Simple(_) => simple::random_part::<R>(),
            Self::Jwt(_) => String::new(),
        }
    }

    /// Returns the token for a successful `Authenticate` command. `index` is the command's log index, and `random` is
    /// the value from [`Self::draw`] that it carried.
    pub fn issued(
        &self,
        random: &str,
        index: u64,
        user: &str,
        auth_revision: u64,
    ) -> Result<String, TokenError> {
        match self {
            Self::Simple(_) => Ok(simple::spell(random, index)),
            Self::Jwt(tokens) => tokens.issue(user, auth_revision),
        }
    }

    /// Finds the owner of a token. `applied` is the last log index that this member has applied.
    pub fn owner(&self, token: &[u8], applied: u64) -> Owner {
        match self {
            Self::Simple(tokens) => tokens.owner(token, applied),
            Self::Jwt(tokens) => tokens.owner(token),
        }
    }

    /// Updates the simple tokens after a command was applied. Must be called before any client sees the effect of the
    /// command.
    pub fn applied(&self, index: u64, command: &AuthCommand) {
        // Signed tokens are not stored. They become invalid when they expire or when the auth revision changes.
        let Self::Simple(tokens) = self else { return };
        match command {
            AuthCommand::Authenticate { user, token, .. } => {
                tokens.assign(simple::spell(token, index), user);
            }
            AuthCommand::UserDelete { user } | AuthCommand::UserChangePassword { user, .. } => {
                tokens.forget_user(user);
            }
            AuthCommand::Disable => tokens.forget_all(),
            AuthCommand::Enable
            | AuthCommand::UserAdd { .. }
            | AuthCommand::UserGrantRole { .. }
            | AuthCommand::UserRevokeRole { .. }
            | AuthCommand::RoleAdd { .. }
            | AuthCommand::RoleDelete { .. }
            | AuthCommand::RoleGrantPermission { .. }
            | AuthCommand::RoleRevokePermission { .. } => {}
        }
    }

    /// Must be called before a snapshot replaces the state. The member does not know which users the snapshot deletes
    /// or changes, so it drops all simple tokens, and their users must log in again.
    pub fn replaced(&self) {
        if let Self::Simple(tokens) = self {
            tokens.forget_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn g80_a_token_may_follow_bearer_under_either_key() {
        let sent = |pairs: &[(&'static str, &str)]| {
            let mut metadata = MetadataMap::new();
            for (key, value) in pairs {
                metadata.append(*key, value.parse().unwrap());
            }
            match Credential::of(&metadata) {
                Credential::Token(token) => Some(String::from_utf8(token).unwrap()),
                Credential::None => None,
                Credential::Certificate(user) => panic!("{user} has no certificate"),
            }
        };
        assert_eq!(sent(&[]), None);
        for key in TOKEN_KEYS.each_ref().map(HeaderName::as_str) {
            assert_eq!(sent(&[(key, "abc.7")]).unwrap(), "abc.7");
            assert_eq!(sent(&[(key, "Bearer abc.7")]).unwrap(), "abc.7");
            assert_eq!(sent(&[(key, "bearer abc.7")]).unwrap(), "bearer abc.7");
        }
        let both = [("authorization", "Bearer other"), ("token", "own")];
        assert_eq!(sent(&both).unwrap(), "own");
    }

    #[test]
    fn g82_a_certificate_names_the_user_unless_there_is_a_token() {
        let mut headers = HeaderMap::new();
        headers.insert(CERTIFICATE_KEY, "root".parse().unwrap());
        let credential =
            |headers: &HeaderMap| Credential::of(&MetadataMap::from_headers(headers.clone()));
        certify(&mut headers, None);
        assert_eq!(credential(&headers), Credential::None, "a client cannot choose the name");
        for user in ["alice", "zoë"] {
            certify(&mut headers, Some(user));
            assert_eq!(credential(&headers), Credential::Certificate(user.to_owned()));
        }
        headers.insert("token", "abc.7".parse().unwrap());
        assert_eq!(credential(&headers), Credential::Token(b"abc.7".to_vec()));
    }
}
