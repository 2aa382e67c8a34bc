//! A client session: sends one request at a time and records the result.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::Error;
use tonic::Status;

use super::access::no_token;
use super::convert;
use super::election_calls::elect;
use super::lease_calls;
use super::login::{Caller, Login, Token, authenticate, client};
use super::range_stream;
use super::recorder::Recorder;
use super::refusal::{End, end_of, unsettled};
use super::version::Version;
use super::world::{Channel, Elapsed, WINDOW_BYTES, World};
use crate::history::{
    ClientId, Info, InfoKind, MemberId, OpId, Refusal, RefusalKind, Request, Response,
};

/// One in this many range requests uses the `RangeStream` RPC, if the server and the request's
/// options support it.
const STREAMED_ONE_IN: OpId = 4;

/// Time limit for getting a token.
const PATIENCE: Duration = Duration::from_secs(5);

/// A client's connections and its id in the history.
#[derive(Debug)]
pub struct Session<W: World> {
    machine: W,
    recorder: Recorder,
    client: ClientId,
    channels: BTreeMap<usize, W::Channel>,
    login: Option<Login>,
    token: Option<Token>,
    /// Whether lock requests are sent to the election service, as `Campaign` calls.
    elects: bool,
    /// The members' version, which determines the available features.
    version: Version,
}

pub(super) fn member_id(member: usize) -> MemberId {
    member as MemberId
}

impl<W: World> Session<W> {
    pub fn new(machine: W, recorder: &Recorder) -> Self {
        let client = recorder.new_client();
        let (recorder, channels) = (recorder.clone(), BTreeMap::new());
        Self {
            machine,
            recorder,
            client,
            channels,
            login: None,
            token: None,
            elects: false,
            version: Version::NEWEST,
        }
    }

    /// Makes the session authenticate as this user. `None` means that requests carry no token.
    #[must_use]
    pub fn with_login(self, login: Option<Login>) -> Self {
        Self { login, ..self }
    }

    /// Makes the session send lock requests as `Campaign`, and guarded writes of the lock's key as `Proclaim` or
    /// `Resign`.
    #[must_use]
    pub fn electing(self) -> Self {
        Self { elects: true, ..self }
    }

    #[must_use]
    pub fn of_version(self, version: Version) -> Self {
        Self { version, ..self }
    }

    pub fn machine(&self) -> &W {
        &self.machine
    }

    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Sends a request to a member (numbered from 1) and waits at most `patience` for the response.
    pub async fn call(
        &mut self,
        member: usize,
        request: Request,
        patience: Duration,
    ) -> Option<Response> {
        let op = self.recorder.new_op();
        self.call_as(op, member, request, patience).await
    }

    /// Like [`Self::call`], for an operation that already has an id.
    pub async fn call_as(
        &mut self,
        op: OpId,
        member: usize,
        request: Request,
        patience: Duration,
    ) -> Option<Response> {
        let recorder = self.recorder.clone();
        recorder.invoke(op, self.client, member_id(member), &request);
        let Some(channel) = self.channel(member, patience).await else {
            recorder.fail(op, Refusal::from(RefusalKind::NotServed));
            return None;
        };
        let is_lock = matches!(request, Request::Lock(_));
        let machine = self.machine.clone();
        let patience = patience + machine.slack();
        match machine.timeout(patience, self.send(channel, op, &request)).await {
            // The auth token was rejected. The server runs a lock request in several steps, and the first steps may
            // have taken effect, so the outcome is unknown.
            Ok(Ok(None)) if is_lock => {
                self.ended(op, member, End::Info(Info::from(InfoKind::Unavailable)));
                None
            }
            Ok(Ok(None)) => {
                recorder.fail(op, no_token());
                None
            }
            Ok(Ok(Some(response))) => {
                recorder.ok(op, response.clone());
                Some(response)
            }
            Ok(Err(status)) => {
                let end = if is_lock { unsettled(&status) } else { end_of(&status) };
                self.ended(op, member, end);
                None
            }
            Err(_elapsed) => {
                self.ended(op, member, End::Info(Info::from(InfoKind::Timeout)));
                None
            }
        }
    }

    /// Returns the existing connection to a member, or opens a new one.
    async fn channel(&mut self, member: usize, patience: Duration) -> Option<W::Channel> {
        if let Some(channel) = self.channels.get(&member)
            && !channel.is_closed()
        {
            return Some(channel.clone());
        }
        let channel = self.machine.connect(member, patience, WINDOW_BYTES).await?;
        self.channels.insert(member, channel.clone());
        Some(channel)
    }

    fn ended(&mut self, op: OpId, member: usize, end: End) {
        match end {
            End::Fail(refusal) => self.recorder.fail(op, refusal),
            End::Info(info) => {
                // The operation may still be running on the server. In a history, each client has only one operation at
                // a time, so continue under a new client id.
                self.client = self.recorder.new_client();
                if matches!(info.kind, InfoKind::Timeout | InfoKind::ConnectionLost) {
                    self.channels.remove(&member);
                }
                self.recorder.info(op, info);
            }
        }
    }

    /// Sends a request, and retries once with a new token if the old token is rejected. Returns `None` if the session
    /// gets no valid token. A lock request is not retried, because its first steps may have taken effect.
    async fn send(
        &mut self,
        channel: W::Channel,
        op: OpId,
        request: &Request,
    ) -> Result<Option<Response>, Status> {
        let attempts = if matches!(request, Request::Lock(_)) { 1 } else { 2 };
        for _ in 0..attempts {
            let Some(token) = self.token(channel.clone(), PATIENCE).await else { return Ok(None) };
            let client = client(channel.clone(), token);
            let elected = match self.elects {
                true => elect(&client, request).await,
                false => None,
            };
            let answer = match elected {
                Some(answer) => answer,
                None => send(client, op, request, self.version).await,
            };
            match answer {
                Ok(response) => return Ok(Some(response)),
                Err(status) if self.looked_at(&status) => {}
                Err(status) => return Err(status),
            }
        }
        Ok(None)
    }

    /// Gets an auth token from this member if the session has none. Use this before sending requests to a learner,
    /// which accepts tokens but does not issue them.
    pub async fn log_in(&mut self, member: usize, patience: Duration) {
        // If the login fails, the next request reports the failure.
        let _ = self.caller(member, patience).await;
    }

    /// Returns an authenticated client, if the member is reachable and issues a token.
    pub(super) async fn caller(
        &mut self,
        member: usize,
        patience: Duration,
    ) -> Option<Caller<W::Channel>> {
        let channel = self.channel(member, patience).await?;
        let token = self.token(channel.clone(), patience).await?;
        Some(client(channel, token))
    }

    async fn token(&mut self, channel: W::Channel, patience: Duration) -> Option<Token> {
        if self.token.is_none() {
            self.token = authenticate(&self.machine, channel, self.login.as_ref(), patience).await;
        }
        self.token.clone()
    }

    /// Learns from the error or the timeout of a request to `member`. Returns `None` after a timeout.
    pub(super) fn note_end<T>(
        &mut self,
        member: usize,
        ended: Result<Result<T, Status>, Elapsed>,
    ) -> Option<Result<T, Status>> {
        let answer = ended.inspect_err(|_| self.leave(member)).ok()?;
        Some(answer.inspect_err(|status| _ = self.looked_at(status)))
    }

    /// If the server rejected the token as expired, outdated or missing, drops the token and returns true.
    pub(super) fn looked_at(&mut self, status: &Status) -> bool {
        let error = Error::from_status(status);
        let is_unknown = matches!(error, Some(Error::InvalidAuthToken | Error::AuthOldRevision))
            || (error == Some(Error::UserEmpty) && self.login.is_some());
        if is_unknown {
            self.token = None;
        }
        is_unknown
    }

    /// Drops the connection to an unresponsive member.
    pub(super) fn leave(&mut self, member: usize) {
        self.channels.remove(&member);
    }
}

async fn send<C: Channel>(
    client: Caller<C>,
    op: OpId,
    request: &Request,
    version: Version,
) -> Result<Response, Status> {
    Ok(match request {
        Request::Range(request)
            if version.has_range_stream()
                && op.is_multiple_of(STREAMED_ONE_IN)
                && range_stream::can_be(request) =>
        {
            let response = range_stream::range(&client, convert::range(request)).await?;
            Response::Range(convert::range_response(response))
        }
        Request::Range(request) => {
            let response = client.kv().range(convert::range(request)).await?;
            Response::Range(convert::range_response(response.into_inner()))
        }
        Request::Put(request) => {
            let response = client.kv().put(convert::put(request)).await?;
            Response::Put(convert::put_response(response.into_inner()))
        }
        Request::DeleteRange(request) => {
            let response = client.kv().delete_range(convert::delete_range(request)).await?;
            Response::DeleteRange(convert::delete_range_response(response.into_inner()))
        }
        Request::Txn(request) => {
            let response = client.kv().txn(convert::txn(request)).await?;
            Response::Txn(convert::txn_response(response.into_inner()))
        }
        Request::Lease(request) => Response::Lease(lease_calls::lease(&client, request).await?),
        Request::Lock(request) => Response::Lock(lease_calls::lock(&client, request).await?),
        Request::Compact(request) => {
            let response = client.kv().compact(convert::compaction(request)).await?;
            Response::Compact(convert::compact_response(response.get_ref()))
        }
    })
}
