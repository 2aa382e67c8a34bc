//! Takes away a watching user's rights in several ways, and gives them back.
//!
//! Only etcd delivers events in between, so the watches are compared afterwards.

use detcd_api::Client;
use detcd_api::authpb::Permission;
use detcd_api::etcdserverpb::*;

use super::Result;
use super::streams::{self, Watch};
use super::transcript::Transcript;
use crate::auth::{Call, Credentials, ROOT};
use crate::channel::Channel;
use crate::generate::{Area, program};
use crate::request::Request;
use crate::server_state::ServerState;

/// The name of the user, of its role, and every password.
const ANN: &str = "ann";

pub(super) async fn play(client: &Client<Channel>, seed: u64, notes: &mut Transcript) -> Result {
    let known = &mut ServerState::default();
    let by =
        |user: &str, request| Request::As(Credentials::User(user.to_owned()), Box::new(request));
    let as_root = |calls: Vec<Call>| calls.into_iter().map(|call| by(ROOT, Request::Auth(call)));
    let users = vec![add(ROOT), give(ROOT), add(ANN), role_add(), grant(), give(ANN)];
    notes.run("before", client, known, as_root(users)).await;
    for (number, (case, away, back)) in (0..).zip(changes()) {
        known.current_token = known.tokens.get(ANN).cloned();
        let watch = Watch::open(client, known, "").await;
        let mut requests: Vec<_> = as_root(away).collect();
        requests.push(by(ROOT, Request::Put(PutRequest::new("watched/meanwhile", case))));
        // A compaction would remove the events that detcd holds back.
        let own = program(seed, number, Area::Kv)
            .into_iter()
            .filter(|it| !matches!(it, Request::Compact(_)));
        requests.extend(own.map(|request| by(ANN, request)));
        requests.extend(as_root(back));
        requests.push(by(ROOT, Request::Put(streams::last_put())));
        notes.run(case, client, known, requests).await;
        known.tokens.clear();
        let logins = vec![Call::Enable, authenticate(ROOT), authenticate(ANN)];
        notes.run(case, client, known, as_root(logins)).await;
        known.current_token = known.tokens.get(ANN).cloned();
        notes.note(&format!("a watch across {case}"), watch.rest_with_login(client, known).await);
    }
    Ok(())
}

fn authenticate(name: &str) -> Call {
    Call::Authenticate(AuthenticateRequest { name: name.into(), password: ANN.into() })
}

fn add(name: &str) -> Call {
    Call::UserAdd(AuthUserAddRequest::new(name, ANN))
}

/// Gives a user the role of the same name.
fn give(name: &str) -> Call {
    Call::UserGrantRole(AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
}

fn role_add() -> Call {
    Call::RoleAdd(AuthRoleAddRequest { name: ANN.into() })
}

fn grant() -> Call {
    let all = Permission { perm_type: 2, key: "\0".into(), range_end: "\0".into() };
    Call::RoleGrantPermission(AuthRoleGrantPermissionRequest { name: ANN.into(), perm: Some(all) })
}

/// Each change with the calls that make it and the calls that undo it.
fn changes() -> [(&'static str, Vec<Call>, Vec<Call>); 7] {
    let (name, enable) = (|| ANN.to_owned(), vec![Call::Enable, authenticate(ROOT)]);
    let permission =
        AuthRoleRevokePermissionRequest { role: name(), key: "\0".into(), range_end: "\0".into() };
    let role = AuthUserRevokeRoleRequest { name: name(), role: name() };
    let password =
        AuthUserChangePasswordRequest { name: name(), password: name(), ..Default::default() };
    [
        ("auth enable", enable.clone(), vec![Call::Disable]),
        ("a revoked permission", vec![Call::RoleRevokePermission(permission)], vec![grant()]),
        ("a revoked role", vec![Call::UserRevokeRole(role)], vec![give(ANN)]),
        (
            "a deleted role",
            vec![Call::RoleDelete(AuthRoleDeleteRequest { role: name() })],
            vec![role_add(), grant(), give(ANN)],
        ),
        (
            "a deleted user",
            vec![Call::UserDelete(AuthUserDeleteRequest { name: name() })],
            vec![add(ANN), give(ANN)],
        ),
        ("a new password", vec![Call::UserChangePassword(password)], vec![]),
        ("auth disable", vec![Call::Disable], enable),
    ]
}
