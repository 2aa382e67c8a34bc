//! Users whose permissions change while they send requests.
//!
//! Each user has its own key and its own role. Access to the key changes in two ways. For
//! odd-numbered users, the administrator grants and revokes the role's read-write permission. For
//! even-numbered users, the administrator grants and revokes the role itself.

use std::time::Duration;

use detcd_api::authpb::{Permission, permission};
use detcd_api::etcdserverpb::*;
use tonic::Status;

use super::login::{Caller, Login};
use super::refusal::{End, end_of};
use super::user_requests::user_request;
use super::{Channel, Endpoints, Session, StopSign, World};
use crate::history::{AccessRecord, Refusal, UserId};

/// Timeout for each request. After it, the outcome counts as unknown.
const PATIENCE: Duration = Duration::from_secs(2);
/// Mean pause between two permission changes.
const CHANGE_PACE: Duration = Duration::from_millis(150);
/// Maximum attempts per setup step. No faults are injected during setup.
const ATTEMPTS_MAX: usize = 40;

/// The user of the history whose permission a request for a foreign key needs. Nobody grants that permission.
const NEVER_PERMITTED: UserId = 0;

fn role(user: UserId) -> String {
    format!("role-{user}")
}

fn key(user: UserId) -> String {
    format!("of-user-{user}")
}

fn permission(user: UserId) -> Option<Permission> {
    let key = key(user).into();
    Some(Permission { perm_type: permission::Type::Readwrite.into(), key, ..Permission::default() })
}

/// Creates root and the users, who start without access, and enables authentication. Returns false on failure.
pub async fn set_up<W: World>(
    session: &mut Session<W>,
    members: &Endpoints,
    users: UserId,
) -> bool {
    let mut steps = vec![Step::User("root".to_owned()), Step::Role("root".to_owned())];
    steps.push(Step::Grant("root".to_owned(), "root".to_owned()));
    for user in 1..=users {
        let name = Login::user(user).name().to_owned();
        steps.extend([Step::User(name.clone()), Step::Role(role(user))]);
        steps.push(match user % 2 {
            1 => Step::Grant(name, role(user)),
            _ => Step::Permit(user),
        });
    }
    steps.push(Step::Enable);
    // While the cluster has no leader, each attempt fails at once. The pause is long enough that all attempts together
    // outlast several elections, even on slow machines.
    let pause = Duration::from_millis(100) + session.machine().slack() / 4;
    for step in &steps {
        let mut attempts = 0;
        while !step.done(session, members.at(attempts)).await {
            attempts += 1;
            if attempts == ATTEMPTS_MAX {
                return false;
            }
            session.machine().sleep(pause).await;
        }
    }
    true
}

enum Step {
    User(String),
    Role(String),
    Grant(String, String),
    Permit(UserId),
    Enable,
}

impl Step {
    async fn done<W: World>(&self, session: &mut Session<W>, member: usize) -> bool {
        let Some(client) = session.caller(member, PATIENCE).await else { return false };
        let mut auth = client.auth();
        let sending = async {
            match self {
                Self::User(name) => {
                    let (name, password) = (name.clone(), name.clone());
                    let request = AuthUserAddRequest { name, password, ..Default::default() };
                    auth.user_add(request).await.map(drop)
                }
                Self::Role(name) => {
                    auth.role_add(AuthRoleAddRequest { name: name.clone() }).await.map(drop)
                }
                Self::Grant(user, role) => {
                    let (user, role) = (user.clone(), role.clone());
                    auth.user_grant_role(AuthUserGrantRoleRequest { user, role }).await.map(drop)
                }
                Self::Permit(user) => {
                    let (name, perm) = (role(*user), permission(*user));
                    let request = AuthRoleGrantPermissionRequest { name, perm };
                    auth.role_grant_permission(request).await.map(drop)
                }
                Self::Enable => auth.auth_enable(AuthEnableRequest {}).await.map(drop),
            }
        };
        match session.machine().timeout(PATIENCE + session.machine().slack(), sending).await {
            Ok(Ok(())) => true,
            // "already exists" counts as success: an earlier attempt took effect, but its response was lost.
            Ok(Err(status)) => status.message().ends_with("already exists"),
            Err(_elapsed) => false,
        }
    }
}

/// Grants and revokes the users' permissions at random.
#[derive(Debug)]
pub struct Administrator<W: World> {
    /// A session that is logged in as root.
    pub session: Session<W>,
    pub members: Endpoints,
    pub users: UserId,
}

impl<W: World> Administrator<W> {
    /// Changes one permission after the other until `stop` is raised.
    pub async fn run(mut self, stop: StopSign) {
        for count in 0_u64.. {
            let name = format!("administrator change {count}");
            let mut dice = self.session.machine().dice(&name);
            self.session.machine().sleep(dice.around(CHANGE_PACE)).await;
            if stop.is_raised() {
                return;
            }
            let (user, permits) = (dice.between(1..=self.users), dice.percent(50));
            let member = self.members.pick(&mut dice);
            let Some(client) = self.session.caller(member, PATIENCE).await else { continue };
            let record = AccessRecord::Change { change: count, user, permits };
            self.session.recorder().access(record);
            let ended =
                self.session.machine().timeout(PATIENCE, change(&client, user, permits)).await;
            let Some(answer) = self.session.note_end(member, ended) else { continue };
            let record = match answer.map_err(|status| end_of(&status)) {
                Ok(()) => AccessRecord::Done { change: count },
                Err(End::Fail(_)) => AccessRecord::Refused { change: count },
                Err(End::Info(_)) => continue,
            };
            self.session.recorder().access(record);
        }
    }
}

async fn change<C: Channel>(client: &Caller<C>, user: UserId, permits: bool) -> Result<(), Status> {
    let mut auth = client.auth();
    let (name, role) = (Login::user(user).name().to_owned(), role(user));
    match (user % 2, permits) {
        (1, true) => {
            let perm = permission(user);
            let request = AuthRoleGrantPermissionRequest { name: role, perm };
            auth.role_grant_permission(request).await.map(drop)
        }
        (1, false) => {
            let (key, range_end) = (key(user).into(), Default::default());
            let request = AuthRoleRevokePermissionRequest { role, key, range_end };
            auth.role_revoke_permission(request).await.map(drop)
        }
        (_, true) => {
            auth.user_grant_role(AuthUserGrantRoleRequest { user: name, role }).await.map(drop)
        }
        (_, false) => {
            auth.user_revoke_role(AuthUserRevokeRoleRequest { name, role }).await.map(drop)
        }
    }
}

/// A user that reads and writes its own key, with or without permission, and tries to reach other keys.
#[derive(Debug)]
pub struct User<W: World> {
    pub session: Session<W>,
    pub number: UserId,
    pub members: Endpoints,
    /// Mean pause between two requests.
    pub pace: Duration,
}

impl<W: World> User<W> {
    pub async fn run(mut self, stop: StopSign) {
        for count in 0_u64.. {
            let name = format!("user {} request {count}", self.number);
            let mut dice = self.session.machine().dice(&name);
            self.session.machine().sleep(dice.around(self.pace)).await;
            if stop.is_raised() {
                return;
            }
            let recorder = self.session.recorder().clone();
            let op = recorder.new_op();
            let is_foreign = dice.percent(25);
            let request = user_request(&key(self.number), is_foreign, op, &mut dice);
            let user = if is_foreign { NEVER_PERMITTED } else { self.number };
            recorder.access(AccessRecord::As { op, user });
            let member = self.members.pick(&mut dice);
            self.session.call_as(op, member, request, PATIENCE).await;
        }
    }
}

/// The refusal recorded when a session cannot get a valid auth token.
pub(super) fn no_token() -> Refusal {
    let kind = crate::history::RefusalKind::NotServed;
    Refusal { kind, text: "no token was given".to_owned() }
}
