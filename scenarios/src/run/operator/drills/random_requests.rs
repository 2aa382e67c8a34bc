//! The drill that sends random requests to every method.
//!
//! The drill checks only the rules that hold for any request. So it can also send those whose answers the oracle does
//! not know.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use prost::Message;
use prost_reflect::MethodDescriptor;
use tonic::{Code, Status};

use super::requests::{accepted, answer};
use super::{Instructor, PATIENCE, raw, within};
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::run::shared::Shared;
use crate::workload::methods::{self, METHODS};
use crate::workload::random_message::{self, PASSWORD, USER};
use crate::workload::{Connection, Protocol};

const REQUESTS: usize = 150;
/// Locks and streams may never answer.
const LIMIT: Duration = Duration::from_millis(100);
/// These methods have most of the fields, so they get half of the requests.
const FAVOURITES: [&str; 9] = [
    "Put",
    "Put",
    "Txn",
    "Txn",
    "Range",
    "Watch",
    "LeaseGrant",
    "RoleGrantPermission",
    "UserGrantRole",
];
/// The answers of these methods depend only on the replicated state.
const QUERIES: [&str; 7] =
    ["Range", "AuthStatus", "UserGet", "UserList", "RoleGet", "RoleList", "MemberList"];
/// With authentication, these methods need the role root.
const ADMINISTRATION: [&str; 15] = [
    "AuthDisable",
    "UserAdd",
    "UserList",
    "UserDelete",
    "UserGrantRole",
    "UserRevokeRole",
    "UserChangePassword",
    "RoleAdd",
    "RoleList",
    "RoleDelete",
    "RoleGrantPermission",
    "RoleRevokePermission",
    "Defragment",
    "Snapshot",
    "Hash",
];
/// With authentication, these methods need a user.
const DATA: [&str; 6] = ["Range", "RangeStream", "Put", "DeleteRange", "Compact", "Lock"];

/// The two ways to one member.
struct Target {
    member: usize,
    grpc: Connection,
    json: Connection,
}

/// What is still certain about the accounts.
#[derive(Clone, Copy)]
struct Known {
    needs_users: bool,
    /// Whether only the user root has the role root.
    has_one_admin: bool,
}

impl Known {
    fn forbids(self, call: &Call) -> bool {
        let (name, is_anonymous) = (call.method.name(), call.user.is_none());
        let is_plain = is_anonymous || (self.has_one_admin && call.user == Some(USER));
        self.needs_users
            && ((ADMINISTRATION.contains(&name) && is_plain)
                || (DATA.contains(&name) && is_anonymous))
    }
}

/// One request and its sender.
struct Call {
    method: &'static MethodDescriptor,
    message: Bytes,
    user: Option<&'static str>,
    token: Option<String>,
}

impl Call {
    async fn send(&self, connection: &Connection) -> Result<Bytes, Status> {
        let path = methods::grpc_path(self.method);
        let may_wait =
            self.method.is_server_streaming() || ["Lock", "Campaign"].contains(&self.method.name());
        let limit = if may_wait { LIMIT } else { PATIENCE };
        let header = self.token.as_deref().map(|token| ("token", token));
        raw::call(connection, &path, header, self.message.clone(), limit).await
    }
}

impl Instructor {
    pub(super) async fn random_requests(&mut self) -> Checked {
        let member = self.any_member();
        self.await_service(member).await?;
        let complaints = Shared::<Vec<String>>::default();
        let target = self.target(member, complaints.clone()).await?;
        let has_auth = self.dice.percent(50);
        if has_auth {
            self.enable_auth(member).await?;
        }
        let mut known = Known { needs_users: has_auth, has_one_admin: true };
        for _ in 0..REQUESTS {
            let call = self.draw_call(member, has_auth).await?;
            if self.try_call(&target, &call, known).await? {
                known.needs_users &= call.method.name() != "AuthDisable";
                known.has_one_admin &=
                    call.method.name() != "UserGrantRole" || !call.message.ends_with(b"root");
            }
        }
        if let Some(complaint) = complaints.lock().pop() {
            return Err(Trouble::Violation(complaint));
        }
        // The checks of every drill compare the recovered states with the applied ones.
        let cluster = &self.members.cluster;
        self.members.all().for_each(|member| cluster.kill(member));
        self.members.all().for_each(|member| cluster.restart(member));
        let has_started = || self.members.all().all(|member| cluster.look(member, 0).is_some());
        let is_back = within(self.plan.election_timeout * 10, || {
            has_started() && self.members.leader().is_some()
        });
        require(is_back.await, || "the cluster does not start again".to_owned())
    }

    async fn target(&self, member: usize, complaints: Shared<Vec<String>>) -> Checked<Target> {
        let channel = self.channel(member).await?;
        let complain = Arc::new(move |problem| complaints.lock().push(problem));
        let json =
            Connection::new(channel.clone(), Protocol { json: Some(complain), deadline: PATIENCE });
        Ok(Target { member, grpc: Connection::new(channel, Protocol::default()), json })
    }

    async fn enable_auth(&self, member: usize) -> Checked {
        let mut auth = self.connect(member).await?.auth();
        for name in ["root", USER] {
            accepted(
                "adding a user",
                answer(auth.user_add(AuthUserAddRequest::new(name, PASSWORD))).await,
            )?;
            accepted(
                "adding a role",
                answer(auth.role_add(AuthRoleAddRequest { name: name.into() })).await,
            )?;
            let grant = AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
            accepted("granting a role", answer(auth.user_grant_role(grant)).await)?;
        }
        accepted("enabling authentication", answer(auth.auth_enable(AuthEnableRequest {})).await)
            .map(drop)
    }

    async fn draw_call(&mut self, member: usize, has_auth: bool) -> Checked<Call> {
        let method = match self.dice.percent(50) {
            true => methods::named(self.dice.pick::<&str>(&FAVOURITES)),
            false => self.dice.pick(&METHODS),
        };
        let view = self
            .members
            .cluster
            .look(member, 0)
            .ok_or(Trouble::Violation(format!("member {member} does not run")))?;
        let message = random_message::draw(&method.input(), view.revision, &mut self.dice)
            .encode_to_vec()
            .into();
        let user = self
            .dice
            .pick(&[None, Some(USER), Some(USER), Some("root"), Some("root")])
            .filter(|_| has_auth);
        let mut token = None;
        if let Some(name) = user {
            let login = AuthenticateRequest { name: name.into(), password: PASSWORD.into() };
            // A request may have deleted the user or changed the password.
            token = answer(self.connect(member).await?.auth().authenticate(login))
                .await
                .ok()
                .map(|it| it.token);
        }
        Ok(Call { method, message, user: user.filter(|_| token.is_some()), token })
    }

    /// Returns false if the call was refused.
    async fn try_call(&mut self, target: &Target, call: &Call, known: Known) -> Checked<bool> {
        let name = call.method.name();
        let state =
            || self.members.cluster.look(target.member, 0).map(|it| (it.revision, it.leases));
        if self.dice.percent(8) {
            let mut damaged = call.message.to_vec();
            damaged.insert(self.dice.index(damaged.len() + 1), self.dice.below(256) as u8);
            // Any answer is right, but the member must survive. Without a token, the call cannot make `Known` wrong.
            let damaged = Call { message: damaged.into(), user: None, token: None, ..*call };
            let _ = damaged.send(&target.grpc).await;
        }
        let before = state();
        let answer =
            call.send(if self.dice.percent(30) { &target.json } else { &target.grpc }).await;
        let problem = |what: String| {
            format!("{}: {what}", raw::describe(call.method, &call.message, call.user))
        };
        let is_refused =
            answer.as_ref().is_err_and(|status| status.code() != Code::DeadlineExceeded);
        match answer {
            Ok(_) => require(!known.forbids(call), || {
                problem("succeeds without a permission".to_owned())
            })?,
            Err(status) => {
                let is_explained =
                    status.code() != Code::Internal || Error::from_status(&status).is_some();
                require(is_explained, || problem(format!("fails with {status}")))?;
                // Without leases, only this call can change the revision. Locks and elections take several steps.
                let is_atomic = call.method.parent_service().package_name() == "etcdserverpb";
                let has_no_lease = before.is_some_and(|(_, leases)| leases == 0);
                require(!(is_refused && is_atomic && has_no_lease) || state() == before, || {
                    problem(format!("fails with {status}, but changes the state"))
                })?;
            }
        }
        if QUERIES.contains(&name) {
            let mut answers = Vec::new();
            for connection in [&target.grpc, &target.json, &target.grpc] {
                answers.push(
                    call.send(connection)
                        .await
                        .map_err(|status| (status.code(), status.message().to_owned())),
                );
            }
            // Expiries and automatic compactions change the state between the calls.
            require(answers[0] != answers[2] || answers[1] == answers[2], || {
                problem(format!("JSON gives {:?}, but gRPC gives {:?}", answers[1], answers[2]))
            })?;
        }
        Ok(!is_refused)
    }
}
