//! A connection to one of the endpoints, with the time limits of a command.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use detcd_api::etcdserverpb::AuthenticateRequest;
use detcd_api::{Client, Error};
use detcd_auth::{ACCEPTS_LOCAL_TOKEN, LOCAL_TOKEN_PREFIX};
use detcd_runtime::Runtime as _;
use detcd_runtime::tokio::TokioRuntime;
use detcd_transport::Channel;
use http::Uri;
use openraft_rt::AsyncRuntime;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Code, Request, Response, Status};

use crate::cli::Global;
use crate::endpoint_choice::connect_to_any;
use crate::failure::{Failure, Result, TIME_IS_UP};
use crate::login::Login;
use crate::message_limits::InspectedChannel;
use crate::transport::Transport;

/// Pause between two attempts to reach an endpoint.
const PAUSE: Duration = Duration::from_millis(100);
/// How often a request is sent again after its credentials were outdated. etcd's client has the same limit.
const LOGINS_MAX: usize = 100;

/// Adds the user's token to each request. Clones share the token.
#[derive(Debug, Clone, Default)]
pub struct Token(Arc<Mutex<Option<MetadataValue<Ascii>>>>);

impl Token {
    fn set(&self, token: Option<&str>) -> Result<()> {
        let token = token.map(str::parse).transpose().map_err(|_| {
            Failure::connection("the token for authentication contains an invalid character")
        })?;
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = token;
        Ok(())
    }
}

impl Interceptor for Token {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &*self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}

/// Sends a request with [`Session::repeat`]: `repeated!(session, kv.range(request)).await`.
macro_rules! repeated {
    ($session:expr, $service:ident.$method:ident($request:expr)) => {
        $session.repeat(|| {
            let (mut client, request) = ($session.client.$service(), $request.clone());
            async move { client.$method(request).await }
        })
    };
}
pub(crate) use repeated;

/// Sends a request with [`Session::send`]: `sent!(session, kv.put(request)).await`.
macro_rules! sent {
    ($session:expr, $service:ident.$method:ident($request:expr)) => {
        $session.send(|| {
            let (mut client, request) = ($session.client.$service(), $request.clone());
            async move { client.$method(request).await }
        })
    };
}
pub(crate) use sent;

pub(crate) struct RequestFailure {
    pub(crate) failure: Failure,
    /// Whether the connection was lost or the request timed out, so that a retry in a new session may succeed.
    pub(crate) is_lost: bool,
}

#[derive(Debug, Clone)]
pub struct Session {
    pub client: Client<InterceptedService<InspectedChannel, Token>>,
    /// Time limit for each response.
    pub(crate) limit: Duration,
    /// The endpoints in the order in which they are tried. The first is the one in use.
    endpoints: Vec<String>,
    channel: Channel,
    login: Login,
    token: Token,
    pub(crate) transport: Transport,
}

impl Session {
    pub async fn open(global: &Global) -> Result<Self> {
        Self::open_any(global.endpoints.clone(), global).await
    }

    pub async fn open_one(endpoint: &str, global: &Global) -> Result<Self> {
        Self::open_any(vec![endpoint.to_owned()], global).await
    }

    /// Like [`Self::open_one`], but the login also works without a quorum. The session may then get only the status,
    /// the member list and a snapshot.
    pub(crate) async fn open_for_rescue(endpoint: &str, global: &Global) -> Result<Self> {
        let (transport, login) = (Transport::new(global)?, Login::of(global)?.for_rescue());
        Self::begin(vec![endpoint.to_owned()], global.limit(), login, transport).await
    }

    /// Like [`Self::open_for_rescue`], but makes one attempt to connect, and prints no warning.
    pub(crate) async fn open_once(endpoint: &str, global: &Global) -> Result<Self> {
        Self::dial(endpoint, global, Login::for_rescue).await
    }

    /// Like [`Self::open_one`], but makes one attempt to connect, and prints no warning.
    pub async fn open_without_retry(endpoint: &str, global: &Global) -> Result<Self> {
        Self::dial(endpoint, global, |login| login).await
    }

    async fn dial(endpoint: &str, global: &Global, adapt: fn(Login) -> Login) -> Result<Self> {
        let (transport, login) = (Transport::new(global)?, adapt(Login::of(global)?));
        let connection = transport.connect(endpoint).await.map_err(Failure::error)?;
        Self::over(connection, vec![endpoint.to_owned()], global.limit(), login, transport).await
    }

    /// The current auth token.
    pub(crate) fn token(&self) -> Option<String> {
        let token = self.token.0.lock().unwrap_or_else(PoisonError::into_inner);
        Some(token.as_ref()?.to_str().ok()?.to_owned())
    }

    /// Whether the member had no quorum at the login.
    pub(crate) fn has_local_token(&self) -> bool {
        self.token().is_some_and(|token| token.starts_with(LOCAL_TOKEN_PREFIX))
    }

    /// Starts at a random endpoint, so that many commands spread over the members.
    async fn open_any(mut endpoints: Vec<String>, global: &Global) -> Result<Self> {
        let first = TokioRuntime::random_u64().checked_rem(endpoints.len() as u64).unwrap_or(0);
        endpoints.rotate_left(first as usize);
        let transport = Transport::new(global)?;
        Self::begin(endpoints, global.limit(), Login::of(global)?, transport).await
    }

    /// Opens a session to `endpoints` with the same credentials, without prompting for the password again.
    pub async fn reopen(&self, endpoints: Vec<String>) -> Result<Self> {
        Self::begin(endpoints, self.limit, self.login.clone(), self.transport.clone()).await
    }

    /// Replaces the session after a lost connection. The next endpoint is tried first.
    pub(crate) async fn reconnect(&mut self) -> Result<()> {
        self.endpoints.rotate_left(1);
        *self = self.reopen(self.endpoints.clone()).await?;
        Ok(())
    }

    /// Keeps reconnecting until an endpoint is reachable. Fails only if the login is rejected.
    pub(crate) async fn recover(&mut self) -> Result<()> {
        loop {
            TokioRuntime::sleep(PAUSE).await;
            match self.reconnect().await {
                Err(failure) if !failure.is_of_connection() => {}
                done => return done,
            }
        }
    }

    /// Replaces the session if the connection has ended, because a closed channel never reconnects.
    pub(crate) async fn revive(&mut self) -> Result<()> {
        if self.channel.is_closed() {
            *self = self.reopen(self.endpoints.clone()).await?;
        }
        Ok(())
    }

    /// Opens a session to the destination of `make-mirror`. `global` must hold the destination's endpoint and user.
    pub(crate) async fn open_destination(global: &Global) -> Result<Self> {
        let login = Login::with_password(&global.user, &global.password, "Destination Password: ")?;
        let endpoints = global.endpoints.clone();
        Self::begin(endpoints, global.limit(), login, Transport::new(global)?).await
    }

    async fn begin(
        mut endpoints: Vec<String>,
        limit: Duration,
        login: Login,
        transport: Transport,
    ) -> Result<Self> {
        let (chosen, connection) = connect_to_any(&endpoints, limit, &transport).await?;
        endpoints.rotate_left(chosen);
        Self::over(connection, endpoints, limit, login, transport).await
    }

    async fn over(
        (channel, origin): (Channel, Uri),
        endpoints: Vec<String>,
        limit: Duration,
        login: Login,
        transport: Transport,
    ) -> Result<Self> {
        let token = Token::default();
        let inspected = transport.inspection.wrap(channel.clone());
        let client = Client::new(InterceptedService::new(inspected, token.clone()), origin);
        let session = Self { client, limit, endpoints, channel, login, token, transport };
        session.log_in().await?;
        Ok(session)
    }

    /// Obtains an auth token. If authentication is disabled, the session continues without a token.
    async fn log_in(&self) -> Result<()> {
        let (name, password, is_rescue) = match &self.login {
            Login::Nobody => return Ok(()),
            Login::Token(token) => return self.token.set(Some(token)),
            Login::Password { name, password, is_rescue } => (name, password, *is_rescue),
        };
        self.token.set(None)?;
        let logging_in = async {
            loop {
                let (name, password) = (name.clone(), password.clone());
                let mut request = Request::new(AuthenticateRequest { name, password });
                if is_rescue {
                    let yes = MetadataValue::from_static("true");
                    request.metadata_mut().insert(ACCEPTS_LOCAL_TOKEN, yes);
                }
                match self.client.auth().authenticate(request).await {
                    // Retry, because a login fails while the cluster has no leader.
                    Err(status) if status.code() == Code::Unavailable || is_unsent(&status) => {
                        TokioRuntime::sleep(PAUSE).await;
                    }
                    answer => return answer,
                }
            }
        };
        match TokioRuntime::timeout(self.limit, logging_in).await {
            Ok(Ok(response)) => self.token.set(Some(&response.into_inner().token)),
            Ok(Err(status)) if Error::from_status(&status) == Some(Error::AuthNotEnabled) => Ok(()),
            // etcdctl does not log in without a password, so a certificate can still name the user.
            Ok(Err(status)) if password.is_empty() && !is_lost(&status) => Ok(()),
            Ok(Err(status)) => Err(login_failure(status)),
            Err(_) => Err(Failure::error(TIME_IS_UP)),
        }
    }

    /// Sends an idempotent request, and retries it while the member is unavailable, for example
    /// during an election. Logs in again if the token has expired.
    pub async fn repeat<T: Send, F>(&self, request: impl Fn() -> F + Send + Sync) -> Result<T>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        self.attempt(request).await.map_err(|unanswered| unanswered.failure)
    }

    /// Like [`Self::repeat`], but the error also tells whether reconnecting may help.
    pub(crate) async fn attempt<T: Send, F>(
        &self,
        request: impl Fn() -> F + Send + Sync,
    ) -> Result<T, RequestFailure>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        self.retrying(request, true).await
    }

    /// Sends a request that must not take effect twice. It is retried only if it has had no effect.
    pub(crate) async fn send<T: Send, F>(&self, request: impl Fn() -> F + Send + Sync) -> Result<T>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        self.retrying(request, false).await.map_err(|unanswered| unanswered.failure)
    }

    /// Whether a request that failed with `status` may succeed after [`Self::log_in`].
    pub(crate) fn is_outdated(&self, status: &Status) -> bool {
        match (Error::from_status(status), &self.login) {
            (_, Login::Token(_)) => false,
            // This also happens to the user of a certificate, if permissions change during the request.
            (Some(Error::AuthOldRevision), _) => true,
            (_, Login::Nobody) => false,
            (Some(Error::UserEmpty), _) => self.token().is_none(),
            (error, _) => error == Some(Error::InvalidAuthToken),
        }
    }

    async fn retrying<T: Send, F>(
        &self,
        request: impl Fn() -> F + Send + Sync,
        is_idempotent: bool,
    ) -> Result<T, RequestFailure>
    where
        F: Future<Output = Result<Response<T>, Status>> + Send,
    {
        let repeating = async {
            let mut logins = 0;
            loop {
                match request().await {
                    Err(status)
                        if status.code() == Code::Unavailable && is_idempotent
                            || is_unsent(&status) =>
                    {
                        TokioRuntime::sleep(PAUSE).await;
                    }
                    Err(status) if self.is_outdated(&status) && logins < LOGINS_MAX => {
                        logins += 1;
                        self.log_in().await.map_err(|failure| {
                            let is_lost = !failure.is_of_connection();
                            RequestFailure { failure, is_lost }
                        })?;
                    }
                    Err(status) => {
                        let is_lost = is_lost(&status);
                        return Err(RequestFailure { failure: status.into(), is_lost });
                    }
                    Ok(answer) => return Ok(answer.into_inner()),
                }
            }
        };
        let answer = TokioRuntime::timeout(self.limit, repeating).await;
        answer.unwrap_or_else(|_| {
            Err(RequestFailure { failure: Failure::error(TIME_IS_UP), is_lost: true })
        })
    }

    /// Waits for a response within the command's time limit.
    pub async fn answer<T: Send>(
        &self,
        request: impl Future<Output = Result<Response<T>, Status>> + Send,
    ) -> Result<T> {
        match TokioRuntime::timeout(self.limit, request).await {
            Ok(answer) => Ok(answer?.into_inner()),
            Err(_) => Err(Failure::error(TIME_IS_UP)),
        }
    }
}

/// Converts a login error. A rejection by the server is permanent, but after a lost connection the
/// caller may retry at another endpoint.
fn login_failure(status: Status) -> Failure {
    let is_lost = is_lost(&status);
    let failure = Failure::from(status);
    if is_lost { failure } else { failure.of_connection() }
}

/// Whether the member has waited in vain for a leader to send the request to.
fn is_unsent(status: &Status) -> bool {
    status.code() == Code::DeadlineExceeded && status.message() == TIME_IS_UP
}

/// Whether the status means a lost connection, as opposed to an etcd error with the same gRPC code.
fn is_lost(status: &Status) -> bool {
    let codes = [Code::Unavailable, Code::Unknown, Code::Internal, Code::Cancelled];
    codes.contains(&status.code()) && Error::from_status(status).is_none()
}

/// Whether a failed Lock or Election call is worth retrying in a new session. These services drop the gRPC code of an
/// etcd error, so the code is recovered from the message.
pub(crate) fn is_transient(status: &Status) -> bool {
    (is_lost(status) && !status.message().ends_with("--client-limits"))
        || Error::from_status(status).is_some_and(|error| error.code() == Code::Unavailable)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_connection_does_not_count_as_a_rejected_login() {
        let lost = Status::unknown("Service was not ready: HTTP/2: broken pipe");
        assert!(!login_failure(lost).is_of_connection());
        assert!(login_failure(Error::AuthFailed.into()).is_of_connection());
    }
}
