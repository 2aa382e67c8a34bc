//! The gRPC metadata that the proxy forwards to members: the auth token and `hasleader`.

use detcd_api::Error;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Request, Status};

/// Longer tokens are rejected: oversized headers could make a member close the connection that all clients share.
const TOKEN_BYTES_MAX: usize = 8 << 10;

/// On whose behalf a call is made. `Caller::default()` is the proxy itself, which has no token.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Caller {
    token: Option<AsciiMetadataValue>,
    requires_leader: bool,
}

impl Caller {
    pub(super) const WITH_LEADER: Self = Self { token: None, requires_leader: true };

    pub(super) fn of(metadata: &MetadataMap) -> Result<Self, Status> {
        let token = metadata.get("token").or_else(|| metadata.get("authorization"));
        // Copy the token, so that a long-lived `Caller` does not pin the connection's read buffer.
        let token = token.map(|token| {
            let token = Some(token.as_bytes()).filter(|token| token.len() <= TOKEN_BYTES_MAX);
            token.and_then(|token| token.try_into().ok()).ok_or(Error::InvalidAuthToken)
        });
        let requires_leader = metadata.get("hasleader").is_some_and(|value| value == "true");
        Ok(Self { token: token.transpose()?, requires_leader })
    }

    pub(super) fn has_token(&self) -> bool {
        self.token.is_some()
    }

    pub(super) fn request<T>(&self, messages: T) -> Request<T> {
        let mut request = Request::new(messages);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        if self.requires_leader {
            request.metadata_mut().insert("hasleader", AsciiMetadataValue::from_static("true"));
        }
        request
    }
}
