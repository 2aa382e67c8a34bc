//! Sends requests about users, roles and permissions, and adds users' tokens to requests.

use std::fmt;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

use crate::channel::Channel;
use crate::fields::{self, Fields};
use crate::server_state::ServerState;

pub const ROOT: &str = "root";
/// The passwords that generated requests may set for root. `tidy` tries both when it logs in to reset the server.
pub const ROOT_PASSWORDS: [&str; 2] = ["toor", "root"];

#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    Enable,
    Disable,
    Status,
    Authenticate(AuthenticateRequest),
    UserAdd(AuthUserAddRequest),
    UserGet(AuthUserGetRequest),
    UserList,
    UserDelete(AuthUserDeleteRequest),
    UserChangePassword(AuthUserChangePasswordRequest),
    UserGrantRole(AuthUserGrantRoleRequest),
    UserRevokeRole(AuthUserRevokeRoleRequest),
    RoleAdd(AuthRoleAddRequest),
    RoleGet(AuthRoleGetRequest),
    RoleList,
    RoleDelete(AuthRoleDeleteRequest),
    RoleGrantPermission(AuthRoleGrantPermissionRequest),
    RoleRevokePermission(AuthRoleRevokePermissionRequest),
}

/// The token that a request carries.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// The user's latest token, if there is one.
    User(String),
    /// An invalid token with this literal text.
    Token(String),
}

impl fmt::Debug for Credentials {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => write!(out, "user:{}", name.escape_debug()),
            Self::Token(token) => write!(out, "token:{token}"),
        }
    }
}

/// Adds the current user's token to a request.
pub fn with_token<T>(message: T, known: &ServerState) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    if known.requires_leader {
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    }
    if let Some(token) = known.current_token.as_ref().and_then(|token| token.parse().ok()) {
        request.metadata_mut().insert("token", token);
    }
    request
}

/// Sends a call and returns the fields of its answer.
pub async fn send(
    client: &Client<Channel>,
    call: Call,
    known: &mut ServerState,
) -> Result<Fields, Status> {
    let mut auth = client.auth();
    macro_rules! ask {
        ($method:ident($request:expr)) => {
            fields::of(auth.$method(with_token($request, known)).await?.get_ref())
        };
    }
    Ok(match call {
        Call::Enable => {
            let enabled = ask!(auth_enable(AuthEnableRequest {}));
            known.auth_enabled = true;
            enabled
        }
        Call::Disable => {
            let disabled = ask!(auth_disable(AuthDisableRequest {}));
            known.auth_enabled = false;
            disabled
        }
        Call::Status => ask!(auth_status(AuthStatusRequest {})),
        Call::Authenticate(request) => {
            let name = request.name.clone();
            let mut answer = auth.authenticate(with_token(request, known)).await?.into_inner();
            let token = std::mem::take(&mut answer.token);
            answer.token = shape(&token);
            known.tokens.insert(name, token);
            fields::of(&answer)
        }
        Call::UserAdd(request) => ask!(user_add(request)),
        Call::UserGet(request) => ask!(user_get(request)),
        Call::UserList => ask!(user_list(AuthUserListRequest {})),
        Call::UserDelete(request) => ask!(user_delete(request)),
        Call::UserChangePassword(request) => ask!(user_change_password(request)),
        Call::UserGrantRole(request) => ask!(user_grant_role(request)),
        Call::UserRevokeRole(request) => ask!(user_revoke_role(request)),
        Call::RoleAdd(request) => ask!(role_add(request)),
        Call::RoleGet(request) => ask!(role_get(request)),
        Call::RoleList => ask!(role_list(AuthRoleListRequest {})),
        Call::RoleDelete(request) => ask!(role_delete(request)),
        Call::RoleGrantPermission(request) => ask!(role_grant_permission(request)),
        Call::RoleRevokePermission(request) => ask!(role_revoke_permission(request)),
    })
}

/// Reduces a token to its format, such as `16 letters.number`, so that tokens of different servers can be compared.
fn shape(token: &str) -> String {
    token
        .split('.')
        .map(|part| match part.parse::<u64>() {
            Ok(_) => "number".to_owned(),
            Err(_) => format!("{} letters", part.len()),
        })
        .collect::<Vec<_>>()
        .join(".")
}

pub async fn tidy(client: &Client<Channel>, known: &mut ServerState) -> Result<(), Status> {
    disable(client, known).await?;
    let mut auth = client.auth();
    for name in auth.user_list(AuthUserListRequest {}).await?.into_inner().users {
        auth.user_delete(AuthUserDeleteRequest { name }).await?;
    }
    for role in auth.role_list(AuthRoleListRequest {}).await?.into_inner().roles {
        auth.role_delete(AuthRoleDeleteRequest { role }).await?;
    }
    known.tokens.clear();
    Ok(())
}

async fn disable(client: &Client<Channel>, known: &mut ServerState) -> Result<(), Status> {
    for password in ROOT_PASSWORDS {
        let request = AuthenticateRequest { name: ROOT.to_owned(), password: password.to_owned() };
        match client.auth().authenticate(request).await {
            Ok(answer) => {
                known.current_token = Some(answer.into_inner().token);
                let request = with_token(AuthDisableRequest {}, known);
                known.current_token = None;
                client.auth().auth_disable(request).await?;
                known.auth_enabled = false;
                return Ok(());
            }
            // Authentication is already off.
            Err(status) if status.code() == Code::FailedPrecondition => return Ok(()),
            Err(_) => {}
        }
    }
    Err(Status::permission_denied("none of the known root passwords was accepted"))
}

/// The auth revision, which counts changes of users and roles.
pub async fn revision(client: &Client<Channel>) -> Result<u64, Status> {
    Ok(client.auth().auth_status(AuthStatusRequest {}).await?.into_inner().auth_revision)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_compared_by_their_shape() {
        assert_eq!(shape("abcdefghijklmnop.12"), shape("ponmlkjihgfedcba.9"));
        assert_ne!(shape("abcdefghijklmnop.12"), shape("abcdefghijklmno.12"));
    }
}
