//! Tokens for a rescue, which a member issues by itself while it has no quorum.
//!
//! The member checks the password against its own state, which may be outdated. So a local token opens only calls that
//! return this same state and change nothing. It is valid only on this member, and only until users or roles change.

use std::time::Duration;

use detcd_machine::Requester;
use detcd_runtime::Runtime;

use super::simple::{self, SimpleTokens};
use super::{Credential, Owner};

/// The metadata with which a caller of `Authenticate` says that a local token would suffice.
pub const ACCEPTS_LOCAL_TOKEN: &str = "detcd-accept-local-token";
/// No other token starts like this.
pub const LOCAL_TOKEN_PREFIX: &str = "local-";

const IDLE_MAX: Duration = Duration::from_secs(300);

#[derive(Debug)]
pub struct LocalTokens<R: Runtime>(SimpleTokens<R>);

impl<R: Runtime> Default for LocalTokens<R> {
    fn default() -> Self {
        Self(SimpleTokens::new(IDLE_MAX))
    }
}

impl<R: Runtime> LocalTokens<R> {
    /// `auth_revision` is the one at which the password was checked.
    pub fn issue(&self, user: &str, auth_revision: u64) -> String {
        let token = simple::spell(&(prefix(auth_revision) + &simple::random_part::<R>()), 0);
        self.0.assign(token.clone(), user);
        token
    }

    pub fn owner(&self, credential: &Credential, auth_revision: u64) -> Option<Requester> {
        let Credential::Token(token) = credential else { return None };
        let is_current = token.starts_with(prefix(auth_revision).as_bytes());
        match is_current.then(|| self.0.owner(token, 0))? {
            Owner::User(name) => Some(Requester::User { name, auth_revision }),
            _ => None,
        }
    }
}

fn prefix(auth_revision: u64) -> String {
    format!("{LOCAL_TOKEN_PREFIX}{auth_revision}-")
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    #[tokio::test]
    async fn a_token_is_valid_only_on_its_member_and_at_its_auth_revision() {
        let [here, there] = [(); 2].map(|()| LocalTokens::<TokioRuntime>::default());
        let token = here.issue("root", 7);
        let credential = |token: &str| Credential::Token(token.into());
        let root = Requester::User { name: "root".into(), auth_revision: 7 };
        assert_eq!(here.owner(&credential(&token), 7), Some(root));
        assert_eq!(there.owner(&credential(&token), 7), None);
        assert_eq!(here.owner(&credential(&token), 8), None);
        assert_eq!(here.owner(&credential(&token.replace("-7-", "-8-")), 8), None);
    }
}
