//! Logs in with a password, and again when the token has expired.

use std::sync::Arc;

use detcd_api::Error;
use detcd_api::etcdserverpb::{AuthenticateRequest, RangeRequest};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, Full};
use tokio::sync::Mutex;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

use crate::Channel;

const TOKEN: HeaderName = HeaderName::from_static("token");
/// Changes of permissions can outdate one token after another.
const ATTEMPTS_MAX: usize = 10;

/// The calls that stream requests or responses. A member may refuse their token in the middle of the stream.
const STREAMS: [&str; 6] = [
    "/etcdserverpb.KV/RangeStream",
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Maintenance/Snapshot",
    "/etcdserverpb.Watch/Watch",
    "/grpc.health.v1.Health/Watch",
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
            let (mut head, body) = self.send_once(head, body, &token).await?.into_parts();
            invite_retry(&mut head.headers);
            let body = body.map_frame(|mut frame| {
                if let Some(trailers) = frame.trailers_mut() {
                    invite_retry(trailers);
                }
                frame
            });
            return Ok(Response::from_parts(head, Body::new(body)));
        }
        let message = body.collect().await?.to_bytes();
        let mut refused = None;
        for _ in 0..ATTEMPTS_MAX {
            let token = self.token(refused).await?;
            let body = Body::new(Full::new(message.clone()));
            let (reply, body) = self.send_once(head.clone(), body, &token).await?.into_parts();
            let body = body.collect().await?;
            // Over TLS, etcd sends even an immediate status in trailers.
            if !refuses_token(body.trailers().unwrap_or(&reply.headers)) {
                return Ok(Response::from_parts(reply, Body::new(body)));
            }
            // The request has had no effect, so even a write can be sent again.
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
            Err(status) if status.code() == Code::Unavailable => Err(status),
            // The user may lack the permission for that key.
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

fn refuses_token(headers: &HeaderMap) -> bool {
    Status::from_header_map(headers).is_some_and(|status| needs_login(&status))
}

/// A stream cannot change its token. Callers open a new stream after `Unavailable`, and that one gets a valid token.
fn invite_retry(headers: &mut HeaderMap) {
    if refuses_token(headers) {
        _ = Status::unavailable("the token of the stream has expired").add_header(headers);
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;
    use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

    use bytes::Bytes;
    use detcd_api::etcdserverpb::{LeaseKeepAliveRequest, PutRequest};

    use super::*;
    use crate::Client;

    fn response(message: &[u8], status: &Status) -> Response<Body> {
        let mut trailers = HeaderMap::new();
        status.add_header(&mut trailers).unwrap();
        let body = Full::new(Bytes::copy_from_slice(message));
        Response::new(Body::new(body.with_trailers(ready(Some(Ok(trailers))))))
    }

    /// The server sends each status in trailers. It refuses the token of the first login, and of every stream.
    fn client() -> Client {
        let logins = AtomicU8::new(0);
        let server = Channel::tcp(["unused:1"]).unwrap().with_relay(move |request| {
            let is_stream = STREAMS.contains(&request.uri().path());
            Box::pin(ready(match request.headers().get(TOKEN) {
                None => {
                    let token = b'1' + logins.fetch_add(1, Relaxed);
                    response(&[0, 0, 0, 0, 3, 0x12, 1, token], &Status::ok(""))
                }
                Some(token) if token == "1" || is_stream => {
                    response(&[], &Error::InvalidAuthToken.into())
                }
                Some(_) => response(&[0; 5], &Status::ok("")),
            }))
        });
        server.with_login("user", "password").client()
    }

    #[tokio::test]
    async fn a_refusal_in_trailers_leads_to_another_login() {
        client().kv().put(PutRequest::new("key", "value")).await.unwrap();
    }

    #[tokio::test]
    async fn a_stream_with_a_refused_token_ends_as_unavailable() {
        let requests = tokio_stream::once(LeaseKeepAliveRequest { id: 1 });
        let mut responses = client().lease().lease_keep_alive(requests).await.unwrap().into_inner();
        assert_eq!(responses.message().await.unwrap_err().code(), Code::Unavailable);
    }
}
