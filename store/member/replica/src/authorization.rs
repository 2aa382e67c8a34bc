//! Identifies requesters and checks their permissions on this member.
//!
//! Every member checks the permission for a write again when it applies the write. The permission for a read is checked
//! only here, on the same applied state that provides the result.

use bytes::Bytes;
use detcd_auth::{Credential, LocalTokens, Owner, Tokens};
use detcd_machine::{Auth, AuthRejection, Rejection, Requester};
use detcd_runtime::Runtime;
use futures_util::FutureExt;

use crate::Replica;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid auth token")]
pub struct InvalidToken;

/// Identifies users and checks their permissions.
#[derive(Debug, Clone, Copy)]
pub struct Authorization<'a, R: Runtime> {
    replica: &'a Replica<R>,
}

impl<R: Runtime> Replica<R> {
    pub fn auth(&self) -> Authorization<'_, R> {
        Authorization { replica: self }
    }
}

impl<'a, R: Runtime> Authorization<'a, R> {
    pub fn tokens(self) -> &'a Tokens<R> {
        &self.replica.inner.tokens
    }

    pub fn local_tokens(self) -> &'a LocalTokens<R> {
        &self.replica.inner.local_tokens
    }

    /// Returns the user of a request. Without a credential, or while authentication is disabled, the requester is
    /// anonymous.
    pub async fn identify(self, credential: &Credential) -> Result<Requester, InvalidToken> {
        let (is_enabled, auth_revision) =
            self.with_auth(|auth| (auth.is_enabled(), auth.revision()));
        let token = match credential {
            _ if !is_enabled => return Ok(Requester::Anonymous),
            Credential::None => return Ok(Requester::Anonymous),
            Credential::Certificate(user) => {
                return Ok(Requester::User { name: user.clone(), auth_revision });
            }
            Credential::Token(token) => token,
        };
        loop {
            // The auth revision must be read before the token is looked up. If the user is deleted and created again in
            // between, the token belongs to the old user. The request then carries an outdated auth revision and is
            // refused, so it does not get the new user's permissions.
            let auth_revision = self.with_auth(Auth::revision);
            let applied = self.replica.inner.state.applied_index();
            match self.replica.inner.tokens.owner(token, applied) {
                Owner::User(name) => return Ok(Requester::User { name, auth_revision }),
                Owner::Requester(requester) => return Ok(requester),
                Owner::Nobody => return Err(InvalidToken),
                Owner::KnownAt(index) => {
                    let applied = self.replica.inner.state.applied(index).map(Ok);
                    Box::pin(self.replica.inner.leadership.bounded(applied))
                        .await
                        .map_err(|_| InvalidToken)?;
                }
            }
        }
    }

    /// Checks the permission to renew a lease: write permission for all keys that are attached to the lease.
    pub fn check_renewable(self, by: &Requester, lease: i64) -> Result<(), AuthRejection> {
        self.replica
            .inner
            .state
            .with_machine(|machine| machine.check_lease_keys_writable(by, lease))
    }

    /// Checks the permission to list leases: read permission for the keys of all leases.
    pub fn check_listable(self, by: &Requester) -> Result<(), AuthRejection> {
        self.replica.inner.state.with_machine(|machine| machine.check_leases_readable(by))
    }

    /// Checks that the requester `by` may read all `keys`, and was authenticated at the current auth revision.
    pub fn check_readable<'k>(
        self,
        by: &Requester,
        keys: impl IntoIterator<Item = &'k Bytes>,
    ) -> Result<(), Rejection> {
        self.replica.inner.state.with_machine(|machine| {
            let mut keys = keys.into_iter();
            let one = Bytes::new();
            keys.try_for_each(|key| machine.auth().check_read(by, key, &one))
                .map_err(Rejection::Auth)
        })
    }

    pub fn with_auth<T>(self, look: impl FnOnce(&Auth) -> T) -> T {
        self.replica.inner.state.with_machine(|machine| look(machine.auth()))
    }
}
