//! Logs users in, and checks how long their simple tokens stay valid.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::{AuthUserGetRequest, AuthenticateRequest, AuthenticateResponse};
use openraft_rt::{AsyncRuntime, Instant as _};
use prost::Message;
use sim::SimRuntime;

use super::examiner::{Examiner, ROOT};
use crate::dice::Dice;
use crate::run::cluster::config::SHORT_TOKEN_TTL;
use crate::run::operator::drills::{PATIENCE, raw};
use crate::run::operator::mistakes::{Checked, require};
use crate::workload::random_message::USER;
use crate::workload::{Connection, Protocol, methods};

type Instant = <SimRuntime as AsyncRuntime>::Instant;

/// More than the delay of a request.
const MARGIN: Duration = Duration::from_millis(300);
const OLD_TOKENS_MAX: usize = 3;

#[derive(Default)]
pub(super) struct Tokens {
    /// The tokens of ordinary requests and the times of their logins, by user and auth revision.
    fresh: BTreeMap<(&'static str, u64), (String, Instant)>,
    /// Only [`Examiner::try_old_tokens`] uses these, so the time of their last use is known.
    old: Vec<OldToken>,
}

struct OldToken {
    user: &'static str,
    text: String,
    valid_since: Option<u64>,
    used_at: Instant,
}

impl Examiner {
    /// Returns `None` if the user cannot log in.
    pub(super) async fn fresh_token(
        &mut self,
        user: Option<&'static str>,
    ) -> Checked<Option<String>> {
        let Some(user) = user else { return Ok(None) };
        let key = (user, self.oracle.auth_state().1);
        let known =
            self.tokens.fresh.get(&key).filter(|(_, at)| at.elapsed() < SHORT_TOKEN_TTL / 2);
        if let Some((token, _)) = known {
            return Ok(Some(token.clone()));
        }
        let token = self.log_in(user).await?;
        self.tokens.fresh.extend(token.clone().map(|token| (key, (token, Instant::now()))));
        Ok(token)
    }

    async fn log_in(&mut self, user: &str) -> Checked<Option<String>> {
        let Some(password) = self.oracle.password(user) else { return Ok(None) };
        let login = AuthenticateRequest { name: user.into(), password: password.into() };
        let response = AuthenticateResponse::decode(self.prepare("Authenticate", login).await?);
        Ok(Some(response.unwrap_or_default().token))
    }

    /// A simple token ends when its user is deleted or gets a password, when authentication is disabled, or when it is
    /// not used for its TTL.
    pub(super) async fn try_old_tokens(&mut self, dice: &mut Dice) -> Checked {
        let user = *dice.pick(&[ROOT, USER]);
        let is_simple = |token: &String| token.matches('.').count() == 1;
        let Some(text) = self.log_in(user).await?.filter(is_simple) else { return Ok(()) };
        let valid_since = self.oracle.tokens_valid_since(user);
        self.tokens.old.push(OldToken { user, text, valid_since, used_at: Instant::now() });
        self.tokens.old.drain(..self.tokens.old.len().saturating_sub(OLD_TOKENS_MAX));
        if dice.percent(20) {
            for method in ["AuthDisable", "AuthEnable"] {
                self.send_as_root(method, &()).await?;
            }
        } else {
            SimRuntime::sleep(SHORT_TOKEN_TTL * *dice.pick(&[0, 2, 2, 2, 4]) / 3).await;
        }

        // Each member counts the idle time of a token by itself.
        let connection = Connection::new(self.channels[0].clone(), Protocol::default());
        let path = methods::grpc_path(methods::named("UserGet"));
        for token in &mut self.tokens.old {
            let OldToken { user, ref text, valid_since, used_at } = *token;
            let idle = used_at.elapsed();
            let request = AuthUserGetRequest { name: user.into() }.encode_to_vec().into();
            let answer =
                raw::call(&connection, &path, Some(("token", text)), request, PATIENCE).await;
            let error = answer.err().map(|status| status.message().to_owned());
            let is_revoked = self.oracle.tokens_valid_since(user) != valid_since;
            let is_right = match &error {
                None => !is_revoked && idle < SHORT_TOKEN_TTL + MARGIN,
                Some(error) => {
                    error == Error::InvalidAuthToken.message()
                        && (is_revoked || idle > SHORT_TOKEN_TTL - MARGIN)
                }
            };
            require(is_right, || {
                let kind = if is_revoked { "revoked" } else { "simple" };
                format!("a {kind} token that was not used for {idle:?} gives the error {error:?}")
            })?;
            if error.is_none() {
                token.used_at = Instant::now();
            }
        }
        Ok(())
    }
}
