//! Changes a user and its roles at random during the faults, and compares the store's answers with a model.
//!
//! After each change, one member must show the account as the model has it, and must admit and refuse the user's
//! logins, tokens, reads, deletions and watches accordingly. All these requests follow a linearizable read on the same
//! connection, so the member knows the change. If the outcome of a change is unknown, the check continues with a new
//! account.

mod calls;
mod model;

use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use detcd_api::authpb::permission::Type;
use detcd_api::{Client, Error};
use jepsen_like::workload::{WINDOW_BYTES, World};
use sim::cluster::Observed;

use self::calls::{Answer, Caller, Names, Watch, password, permission};
use self::model::{Account, Change, ROLES, Span};
use super::findings::{DETAILS, Findings};
use crate::dice::Dice;
use crate::run::cluster::members::Members;
use crate::workload::{Endpoints, Machine, StopSign, Tasks};

/// The mean pause between two changes.
const PACE: Duration = Duration::from_millis(150);
/// The time limit of a change, and of all checks after it.
const PATIENCE: Duration = Duration::from_secs(1);

/// The errors that the model predicts. Any other error may come from a fault or from an expired token.
const REFUSALS: [Error; 9] = [
    Error::AuthFailed,
    Error::PermissionDenied,
    Error::PermissionNotGranted,
    Error::RoleAlreadyExist,
    Error::RoleNotFound,
    Error::RoleNotGranted,
    Error::UserAlreadyExist,
    Error::UserEmpty,
    Error::UserNotFound,
];

/// The name under which reports count the complete rounds of this check.
pub(crate) const ACCOUNT_CHECKED: &str =
    "a user's requests were checked after a change of its account";

/// Counts the complete rounds in `rounds`.
pub(crate) fn start(
    tasks: &mut Tasks,
    machine: Machine,
    members: &Members,
    findings: &Findings,
    rounds: &Arc<AtomicU64>,
) {
    let check = Check {
        machine: machine.clone(),
        members: members.endpoints.clone(),
        observed: members.cluster.observed().clone(),
        findings: findings.clone(),
        rounds: rounds.clone(),
        names: Names(0),
        account: Account::default(),
        root: None,
        token: None,
        watch: None,
    };
    tasks.start(&machine, check.run(tasks.stop.clone()));
}

struct Check {
    machine: Machine,
    members: Endpoints,
    observed: Observed,
    findings: Findings,
    rounds: Arc<AtomicU64>,
    names: Names,
    account: Account,
    /// The last connection as root, if its checks were complete.
    root: Option<Caller>,
    /// The user's last token, and the number of the password for which it was issued.
    token: Option<(String, u64)>,
    /// A watch of the user on the connection `root`.
    watch: Option<(Watch, Span)>,
}

impl Check {
    async fn run(mut self, stop: StopSign) {
        let (machine, patience) = (self.machine.clone(), PATIENCE + 4 * self.machine.slack());
        let mut dice = machine.dice("accounts");
        loop {
            machine.sleep(dice.around(PACE)).await;
            if stop.is_raised() {
                return;
            }
            let watching = self.watch.take().zip(self.root.clone());
            let Ok(Some(root)) = machine.timeout(patience, self.connect(&mut dice)).await else {
                continue;
            };
            let change = self.account.draw_change(&mut dice);
            if machine.timeout(patience, self.change(&root, change)).await != Ok(Some(())) {
                (self.names, self.account, self.token) =
                    (Names(self.names.0 + 1), Account::default(), None);
                continue;
            }
            self.root = Some(root);
            let checks = async {
                if let Some((watch, root)) = watching {
                    self.check_watch(watch, &root).await;
                }
                let root = self.connect(&mut dice).await?;
                self.check_account(&root, &mut dice).await?;
                self.root = Some(root.clone());
                self.check_user(&root, &mut dice).await
            };
            if machine.timeout(patience, checks).await == Ok(Some(())) {
                self.rounds.fetch_add(1, Ordering::Relaxed);
            }
        }
    }

    /// Keeps the last connection, or logs in to a random member.
    async fn connect(&mut self, dice: &mut Dice) -> Option<Caller> {
        if let Some(root) = self.root.take().filter(|_| dice.percent(60)) {
            return Some(root);
        }
        let channel = self.machine.connect(self.members.pick(dice), PATIENCE, WINDOW_BYTES).await?;
        let client = Client::new(channel, http::Uri::from_static("http://member"));
        Caller { client, token: String::new() }.log_in("root".into(), "root".into()).await.ok()
    }

    /// Reports an answer that contradicts the model. Returns `None` unless the answer is the expected one.
    fn compare<T: PartialEq + Debug>(
        &self,
        request: &str,
        answer: Answer<T>,
        expected: Result<T, Error>,
    ) -> Option<()> {
        let answer = match answer {
            Ok(value) => Ok(value),
            Err(error) => Err(error.filter(|error| REFUSALS.contains(error))?),
        };
        if answer != expected {
            let (user, account) = (self.names.user(), &self.account);
            let (request, span) = request.split_once(" of ").unwrap_or((request, ""));
            let message = format!(
                "{request} gave {answer:?} instead of {expected:?}{DETAILS}{span} {user} is {account:?}"
            );
            self.findings.add("accounts", message);
        }
        (answer == expected).then_some(())
    }

    async fn change(&mut self, root: &Caller, change: Change) -> Option<()> {
        let answer = root.change(self.names, change, password(self.account.password + 1)).await;
        let expected = self.account.apply(change);
        self.compare(&format!("{change:?}"), answer, expected)
    }

    /// A watch must pause exactly if its user has lost the permission.
    async fn check_watch(&mut self, (mut watch, span): (Watch, Span), root: &Caller) -> Option<()> {
        root.users().await.ok()?;
        let answer = match watch.progresses().await? {
            true => Ok(()),
            // After a snapshot, the watcher may lag, or need a new login.
            false if self.observed.snapshots_installed() > 0 => return Some(()),
            false => Err(Some(Error::PermissionDenied)),
        };
        self.compare(
            &format!("an open watch of {span:?}"),
            answer,
            self.admits(&[Type::Read], span),
        )
    }

    fn admits(&self, needed: &[Type], span: Span) -> Result<(), Error> {
        let is_permitted = needed.iter().all(|kind| self.account.permits(*kind, span));
        if is_permitted { Ok(()) } else { Err(Error::PermissionDenied) }
    }

    /// Compares the user or one role.
    async fn check_account(&self, root: &Caller, dice: &mut Dice) -> Option<()> {
        let (names, Account { user, roles, .. }) = (self.names, &self.account);
        let role = dice.index(ROLES);
        match dice.below(4) {
            0 => {
                let is_listed = root.users().await.map(|all| all.contains(&names.user()));
                self.compare("UserList", is_listed, Ok(user.is_some()))
            }
            1 => {
                let is_listed = root.roles().await.map(|all| all.contains(&names.role(role)));
                self.compare("RoleList", is_listed, Ok(roles.contains_key(&role)))
            }
            2 => {
                let expected =
                    user.as_ref().map(|own| own.iter().map(|it| names.role(*it)).collect());
                let answer = root.roles_of(names.user()).await;
                self.compare("UserGet", answer, expected.ok_or(Error::UserNotFound))
            }
            _ => {
                let wire = |(span, kind): (&Span, &Type)| permission(*span, (*kind).into());
                let expected = roles.get(&role).map(|own| own.iter().map(wire).collect());
                let mut answer = root.permissions_of(names.role(role)).await;
                // Permissions with the same first key have no defined order.
                answer
                    .iter_mut()
                    .for_each(|all| all.sort_by_key(|it| (it.key.clone(), it.range_end.clone())));
                self.compare("RoleGet", answer, expected.ok_or(Error::RoleNotFound))
            }
        }
    }

    async fn check_user(&mut self, root: &Caller, dice: &mut Dice) -> Option<()> {
        let (name, current) = (self.names.user(), self.account.password);
        let exists = self.account.user.is_some();
        if let Some((token, old)) = self.token.take_if(|(_, old)| *old != current || !exists) {
            // A signed token stays valid until it expires, but it names an outdated auth revision.
            let answer = root.with_token(&token).read(Span::draw(dice)).await;
            self.compare("a read with an old token", answer, Err(Error::InvalidAuthToken));
            let answer = root.log_in(name.clone(), password(old)).await.map(drop);
            self.compare("a login with an old password", answer, Err(Error::AuthFailed))?;
        }
        let user = root.log_in(name, password(current)).await;
        let expected = if exists { Ok(()) } else { Err(Error::AuthFailed) };
        self.compare("a login", user.clone().map(drop), expected)?;
        let user = user.ok()?;
        self.token = Some((user.token.clone(), current));
        self.check_requests(&user, dice).await
    }

    async fn check_requests(&mut self, user: &Caller, dice: &mut Dice) -> Option<()> {
        let span = Span::draw(dice);
        let (request, answer, expected) = match dice.weighted(&[35, 25, 25, 8, 7]) {
            0 => ("a read", user.read(span).await, self.admits(&[Type::Read], span)),
            1 => ("a deletion", user.delete(span, false).await, self.admits(&[Type::Write], span)),
            2 => {
                let expected = self.admits(&[Type::Write, Type::Read], span);
                ("a deletion with prev_kv", user.delete(span, true).await, expected)
            }
            3 => ("UserList", user.users().await.map(drop), Err(Error::PermissionDenied)),
            _ => ("an anonymous read", user.with_token("").read(span).await, Err(Error::UserEmpty)),
        };
        self.compare(&format!("{request} of {span:?}"), answer, expected)?;

        let mut spans = std::iter::repeat_with(|| Span::draw(dice)).take(3);
        let span = spans.find(|span| self.account.permits(Type::Read, *span)).unwrap_or(span);
        let answer = user.watch(span).await.map(|watch| self.watch = Some((watch, span)));
        self.compare(&format!("a new watch of {span:?}"), answer, self.admits(&[Type::Read], span))
    }
}
