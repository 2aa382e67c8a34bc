//! Logs in more often than a member keeps simple tokens. The member must drop the least recently used tokens.

use std::time::Duration;

use detcd_machine::AuthCommand;
use detcd_node::auth::{Owner, SimpleTokens, Tokens};
use futures_util::FutureExt;
use sim::SimRuntime;

use super::lives::verify;
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::Checked;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "full tables of tokens",
    settings: |_| settings(1, |_| {}),
    perform: |lab| perform(lab).boxed(),
};

const TOKENS_MAX: u64 = 100_000;

async fn perform(lab: Lab) -> Checked {
    lab.members.cluster.kill(1);
    let tokens = Tokens::<SimRuntime>::Simple(SimpleTokens::new(Duration::from_secs(600)));
    let login = AuthCommand::Authenticate { user: "u".into(), auth_revision: 1, token: "t".into() };
    let is_valid =
        |index| matches!(tokens.owner(format!("t.{index}").as_bytes(), index), Owner::User(_));
    for index in 0..TOKENS_MAX {
        tokens.applied(index, &login);
        if index % 1_000 == 0 {
            wait(2).await;
        }
    }
    verify(is_valid(0), || "a token is dropped below the limit".to_owned())?;
    tokens.applied(TOKENS_MAX, &login);
    for (index, is_due) in
        [(0, true), (1, false), (48_000, false), (52_000, true), (TOKENS_MAX, true)]
    {
        verify(is_valid(index) == is_due, || {
            format!("beyond the limit, the token of login {index} is valid: {}", !is_due)
        })?;
    }
    Ok(())
}
