//! Steps that the methods of the auth service share, such as checking a password and creating a token.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::ResponseHeader;
use detcd_auth::{self as auth, password};
use detcd_machine::{AuthCommand, AuthRejection, Command, Outcome, Rejection, Requester};
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use prost::Message;
use tokio::sync::Semaphore;
use tonic::metadata::MetadataMap;
use tonic::{Request, Status};

use super::super::{Limits, error_mapping, header, identity};

/// How long a login waits for a quorum before it settles for a local token. Well below the 5 s for which tools wait.
const QUORUM_PATIENCE: Duration = Duration::from_secs(2);
/// A flood of logins must not take the threads that the log and the database need.
const PASSWORD_CHECKS_MAX: usize = 8;

#[derive(Debug, Clone)]
pub(crate) struct AuthService<R: Runtime> {
    pub(super) replica: Replica<R>,
    checks: Arc<Semaphore>,
}

impl<R: Runtime> AuthService<R> {
    pub(crate) fn new(replica: Replica<R>) -> Self {
        Self { replica, checks: Arc::new(Semaphore::new(PASSWORD_CHECKS_MAX)) }
    }

    pub(super) fn limits(&self) -> Limits {
        Limits::of(&self.replica.config())
    }

    async fn by(&self, metadata: &MetadataMap) -> Result<Requester, Error> {
        identity::requester(&self.replica, metadata).await
    }

    /// Checks the request's size, converts the request with `command`, and proposes the result. Returns after the
    /// command is applied.
    pub(super) async fn change_as<T: Message>(
        &self,
        request: Request<T>,
        command: impl FnOnce(T) -> Result<AuthCommand, Error>,
    ) -> Result<Option<ResponseHeader>, Status> {
        let (metadata, _, request) = request.into_parts();
        self.limits().check_size(&request)?;
        self.change(&metadata, command(request)?).await
    }

    /// Proposes `command` on behalf of the caller and waits until it is applied.
    pub(super) async fn change(
        &self,
        metadata: &MetadataMap,
        command: AuthCommand,
    ) -> Result<Option<ResponseHeader>, Status> {
        let by = self.by(metadata).await?;
        let answer = self.replica.propose(by, Command::Auth(command)).await;
        let answer = answer.map_err(error_mapping::proposal)?;
        answer.outcome.map_err(error_mapping::rejection)?;
        Ok(header::at(&self.replica, answer.revision))
    }

    /// Linearizable read: calls `look` with the auth state and the caller's identity.
    pub(super) async fn look<T>(
        &self,
        metadata: &MetadataMap,
        look: impl FnOnce(&detcd_machine::Auth, &Requester) -> Result<T, AuthRejection>,
    ) -> Result<T, Status> {
        self.replica.read_barrier().await.map_err(error_mapping::proposal)?;
        let by = self.by(metadata).await?;
        let found = self.replica.auth().with_auth(|auth| look(auth, &by));
        Ok(found.map_err(error_mapping::auth)?)
    }

    pub(super) async fn hash(&self, password: String) -> Result<Bytes, Status> {
        let cost = self.replica.config().bcrypt_cost;
        let hashed = password::hash::<R>(password, cost).await;
        hashed.map(Into::into).map_err(|error| Status::unknown(error.to_string()))
    }

    /// Checks a password, and returns the auth revision at which it was checked.
    async fn check_password(&self, user: &str, password: &str) -> Result<u64, Error> {
        let (auth_revision, hash) = self.replica.auth().with_auth(|auth| {
            if !auth.is_enabled() {
                return Err(Error::AuthNotEnabled);
            }
            let user = auth.users().get(user).ok_or(Error::AuthFailed)?;
            if user.no_password {
                return Err(Error::NoPasswordUser);
            }
            Ok((auth.revision(), user.password.to_vec()))
        })?;
        let (turn, password) =
            (Arc::clone(&self.checks).acquire_owned().await, password.to_owned());
        // The check keeps its turn even if the client gives up.
        let checking = R::spawn(async move {
            let _turn = turn;
            password::verify::<R>(password, hash).await
        });
        match checking.await.map_err(|_| Error::Stopped)? {
            true => Ok(auth_revision),
            false => Err(Error::AuthFailed),
        }
    }

    /// Whether a quorum has confirmed that this member's state is current.
    pub(super) async fn reaches_quorum(&self) -> bool {
        self.replica.leadership().present_leader().is_some()
            && matches!(R::timeout(QUORUM_PATIENCE, self.replica.read_barrier()).await, Ok(Ok(())))
    }

    pub(super) async fn local_token(&self, user: &str, password: &str) -> Result<String, Error> {
        let auth_revision = self.check_password(user, password).await?;
        tracing::info!(user, "issued a local token, because there is no quorum");
        Ok(self.replica.auth().local_tokens().issue(user, auth_revision))
    }

    /// Creates a token. `None` means that users or roles have changed since the password was checked, so the caller
    /// must try again.
    pub(super) async fn token(
        &self,
        user: &str,
        password: &str,
    ) -> Result<Option<Answered>, Status> {
        let auth_revision = self.check_password(user, password).await?;
        let token = self.replica.auth().tokens().draw();
        let command = AuthCommand::Authenticate {
            user: user.to_owned(),
            auth_revision,
            token: token.clone(),
        };
        let asked = self.replica.propose_indexed(Requester::Anonymous, Command::Auth(command));
        let (index, answer) = asked.await.map_err(error_mapping::proposal)?;
        match answer.outcome {
            Ok(Outcome::Auth(auth_revision)) => {
                let issued =
                    self.replica.auth().tokens().issued(&token, index, user, auth_revision);
                let token = issued.map_err(|error| Status::unknown(error.to_string()))?;
                Ok(Some(Answered { revision: answer.revision, token }))
            }
            Ok(other) => {
                Err(Status::internal(format!("unexpected outcome of Authenticate: {other:?}")))
            }
            Err(Rejection::Auth(AuthRejection::AuthOldRevision)) => Ok(None),
            Err(rejection) => Err(error_mapping::rejection(rejection).into()),
        }
    }
}

pub(super) struct Answered {
    pub(super) revision: i64,
    pub(super) token: String,
}

/// Decodes a request's base64 `hashed_password`.
pub(super) fn given_hash(encoded: &str) -> Result<Bytes, Error> {
    auth::decode_base64(encoded).map(Into::into).ok_or(Error::NoPasswordUser)
}
