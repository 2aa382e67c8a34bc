//! Logs in with a password, and again when the token has expired.

use std::sync::Arc;

use detcd_api::Error;
use detcd_api::etcdserverpb::{AuthenticateRequest, RangeRequest};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, Full};
use tokio::sync::Mutex;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use crate::Channel;

const TOKEN: HeaderName = HeaderName::from_static("token");
/// Changes of permissions can outdate one token after another.
const ATTEMPTS_MAX: usize = 10;

/// The calls that stream requests or responses. A member may refuse their token in the middle of the stream.
const STREAMS: [&str; 5] = [
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Maintenance/Snapshot",
    "/etcdserverpb.Watch/Watch",
    "/v3electionpb.Election/Observe",
];

/// The outcome of one login. It has no value while authentication is off.
type Token = Arc<Option<HeaderValue>>;

pub(crate) struct Login {
    channel: Channel,
    credentials: AuthenticateRequest,
    /// The lock is held during a login, because each login costs a member a password hash.
    token: Mutex<Option<Token>>,
}

impl Login {
    pub(crate) fn new(channel: Channel, name: String, password: String) -> Self {
        Self { channel, credentials: AuthenticateRequest { name, password }, token: None.into() }
    }

    pub(crate) async fn send(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let (head, body) = request.into_parts();
        if STREAMS.contains(&head.uri.path()) {
            let token = self.checked_token().await?;
            return self.send_once(head, body, &token).await;
        }
        let message = body.collect().await?.to_bytes();
        let mut refused = None;
        for _ in 0..ATTEMPTS_MAX {
            let token = self.token(refused).await?;
            let body = Body::new(Full::new(message.clone()));
            let response = self.send_once(head.clone(), body, &token).await?;
            // A request with a refused token has had no effect, so even a write can be sent again.
            if !Status::from_header_map(response.headers()).is_some_and(|it| needs_login(&it)) {
                return Ok(response);
            }
            refused = Some(token);
        }
        Err(Error::InvalidAuthToken.into())
    }

    /// Returns a token that a member has just accepted. A read costs far less than the login that etcd's client makes
    /// for each stream.
    async fn checked_token(&self) -> Result<Token, Status> {
        let token = self.token(None).await?;
        let read = RangeRequest { serializable: true, count_only: true, ..RangeRequest::key("\0") };
        let mut request = tonic::Request::new(read);
        let mut headers = HeaderMap::new();
        headers.extend(token.iter().map(|value| (TOKEN, value.clone())));
        *request.metadata_mut() = MetadataMap::from_headers(headers);
        match self.channel.client().kv().range(request).await {
            Err(status) if needs_login(&status) => self.token(Some(token)).await,
            // The user may lack the permission for that key. Other errors also strike the stream.
            _ => Ok(token),
        }
    }

    /// Logs in if there is no token but the `refused` one.
    async fn token(&self, refused: Option<Token>) -> Result<Token, Status> {
        let mut current = self.token.lock().await;
        current.take_if(|token| refused.is_some_and(|refused| Arc::ptr_eq(token, &refused)));
        if let Some(token) = &*current {
            return Ok(token.clone());
        }
        let value = match self.channel.client().auth().authenticate(self.credentials.clone()).await
        {
            Ok(response) => {
                Some(HeaderValue::try_from(response.into_inner().token).map_err(|_| {
                    Status::unauthenticated("the member's token is no valid header")
                })?)
            }
            Err(status) if Error::from_status(&status) == Some(Error::AuthNotEnabled) => None,
            Err(status) => return Err(status),
        };
        Ok(current.insert(Arc::new(value)).clone())
    }

    async fn send_once(
        &self,
        mut head: Parts,
        body: Body,
        token: &Token,
    ) -> Result<Response<Body>, Status> {
        head.headers.extend(token.iter().map(|value| (TOKEN, value.clone())));
        self.channel.clone().send(Request::from_parts(head, body)).await.map_err(Status::from_error)
    }
}

fn needs_login(status: &Status) -> bool {
    matches!(
        Error::from_status(status),
        Some(Error::InvalidAuthToken | Error::AuthOldRevision | Error::UserEmpty)
    )
}
