//! The gRPC service `etcdserverpb.Auth`.
//!
//! A change of users or roles goes through the Raft log, and is accepted or refused when it is applied. Reads are
//! linearizable: the member waits until it has applied the leader's read index, then reads its own state.

mod steps;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::authpb;
use detcd_api::etcdserverpb::auth_server::Auth;
use detcd_api::etcdserverpb::*;
use detcd_auth::ACCEPTS_LOCAL_TOKEN;
use detcd_convert as convert;
use detcd_convert::messages;
use detcd_machine::{AuthCommand, AuthRejection, Requester};
use detcd_runtime::Runtime;
use tonic::{Request, Response, Status};

use self::steps::given_hash;
use super::{error_mapping, header};
use crate::RpcResult;

pub(super) use self::steps::AuthService;

/// The permission that clients see for the role `root`, which always has all permissions.
fn root_permission() -> authpb::Permission {
    authpb::Permission {
        perm_type: authpb::permission::Type::Readwrite.into(),
        key: Bytes::new(),
        range_end: Bytes::from_static(&[0]),
    }
}

#[tonic::async_trait]
impl<R: Runtime> Auth for AuthService<R> {
    async fn auth_enable(
        &self,
        request: Request<AuthEnableRequest>,
    ) -> RpcResult<AuthEnableResponse> {
        let command = |_| Ok(AuthCommand::Enable);
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<AuthDisableRequest>,
    ) -> RpcResult<AuthDisableResponse> {
        let command = |_| Ok(AuthCommand::Disable);
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthDisableResponse { header }))
    }

    async fn user_delete(
        &self,
        request: Request<AuthUserDeleteRequest>,
    ) -> RpcResult<AuthUserDeleteResponse> {
        let command =
            |request: AuthUserDeleteRequest| Ok(AuthCommand::UserDelete { user: request.name });
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthUserDeleteResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<AuthUserGrantRoleRequest>,
    ) -> RpcResult<AuthUserGrantRoleResponse> {
        let command = |request| Ok(convert::user_grant_role(request));
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<AuthUserRevokeRoleRequest>,
    ) -> RpcResult<AuthUserRevokeRoleResponse> {
        let command = |request| Ok(convert::user_revoke_role(request));
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(
        &self,
        request: Request<AuthRoleAddRequest>,
    ) -> RpcResult<AuthRoleAddResponse> {
        let command = |request: AuthRoleAddRequest| Ok(AuthCommand::RoleAdd { role: request.name });
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthRoleAddResponse { header }))
    }

    async fn role_delete(
        &self,
        request: Request<AuthRoleDeleteRequest>,
    ) -> RpcResult<AuthRoleDeleteResponse> {
        let command =
            |request: AuthRoleDeleteRequest| Ok(AuthCommand::RoleDelete { role: request.role });
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<AuthRoleGrantPermissionRequest>,
    ) -> RpcResult<AuthRoleGrantPermissionResponse> {
        let command =
            |request| convert::role_grant_permission(request).ok_or(Error::InvalidAuthMgmt);
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<AuthRoleRevokePermissionRequest>,
    ) -> RpcResult<AuthRoleRevokePermissionResponse> {
        let command = |request| Ok(convert::role_revoke_permission(request));
        let header = self.change_as(request, command).await?;
        Ok(Response::new(AuthRoleRevokePermissionResponse { header }))
    }

    /// Adds a user. The password is hashed on this member, so that only the hash is replicated.
    async fn user_add(
        &self,
        request: Request<AuthUserAddRequest>,
    ) -> RpcResult<AuthUserAddResponse> {
        let (metadata, _, request) = request.into_parts();
        self.limits().check_size(&request)?;
        let no_password = request.options.is_some_and(|options| options.no_password);
        let password = match (no_password, request.hashed_password.as_str()) {
            (true, _) => Bytes::new(),
            (false, hashed) if request.password.is_empty() && !hashed.is_empty() => {
                given_hash(hashed)?
            }
            (false, _) => self.hash(request.password).await?,
        };
        let command = AuthCommand::UserAdd { user: request.name, password, no_password };
        let header = self.change(&metadata, command).await?;
        Ok(Response::new(AuthUserAddResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<AuthUserChangePasswordRequest>,
    ) -> RpcResult<AuthUserChangePasswordResponse> {
        let (metadata, _, request) = request.into_parts();
        self.limits().check_size(&request)?;
        let password = match request.password.is_empty() {
            true => given_hash(&request.hashed_password)?,
            false => self.hash(request.password).await?,
        };
        let command = AuthCommand::UserChangePassword { user: request.name, password };
        let header = self.change(&metadata, command).await?;
        Ok(Response::new(AuthUserChangePasswordResponse { header }))
    }

    /// Checks the password against local state, then proposes an entry that creates the token. Starts over
    /// if the auth revision changes between the check and the apply.
    async fn authenticate(
        &self,
        request: Request<AuthenticateRequest>,
    ) -> RpcResult<AuthenticateResponse> {
        let (metadata, _, request) = request.into_parts();
        self.limits().check_size(&request)?;
        if !metadata.contains_key(ACCEPTS_LOCAL_TOKEN) {
            self.replica.read_barrier().await.map_err(error_mapping::unavailable)?;
        } else if !self.reaches_quorum().await {
            let token = self.local_token(&request.name, &request.password).await?;
            let header = header::now(&self.replica);
            return Ok(Response::new(AuthenticateResponse { header, token }));
        } else if self.replica.cluster().is_learner() {
            return Err(Error::NotSupportedForLearner.into());
        }
        let answered = async {
            loop {
                if let Some(answered) = self.token(&request.name, &request.password).await? {
                    return Ok(answered);
                }
            }
        };
        let limit = self.replica.config().request_timeout();
        let answered = R::timeout(limit, answered).await;
        let answered = answered.unwrap_or_else(|_| Err(Status::from(Error::Timeout)))?;
        let header = header::at(&self.replica, answered.revision);
        Ok(Response::new(AuthenticateResponse { header, token: answered.token }))
    }

    /// Reports whether authentication is enabled. This call never needs credentials.
    async fn auth_status(
        &self,
        request: Request<AuthStatusRequest>,
    ) -> RpcResult<AuthStatusResponse> {
        let look =
            |auth: &detcd_machine::Auth, _: &Requester| Ok((auth.is_enabled(), auth.revision()));
        let (enabled, auth_revision) = self.look(request.metadata(), look).await?;
        let header = header::now(&self.replica);
        Ok(Response::new(AuthStatusResponse { header, enabled, auth_revision }))
    }

    async fn user_get(
        &self,
        request: Request<AuthUserGetRequest>,
    ) -> RpcResult<AuthUserGetResponse> {
        let (metadata, _, request) = request.into_parts();
        let look = |auth: &detcd_machine::Auth, by: &Requester| {
            auth.check_user_get(by, &request.name)?;
            let user = auth.users().get(&request.name).ok_or(AuthRejection::UserNotFound)?;
            Ok(user.roles.clone())
        };
        let roles = self.look(&metadata, look).await?;
        Ok(Response::new(AuthUserGetResponse { header: header::now(&self.replica), roles }))
    }

    async fn user_list(
        &self,
        request: Request<AuthUserListRequest>,
    ) -> RpcResult<AuthUserListResponse> {
        let look = |auth: &detcd_machine::Auth, by: &Requester| {
            auth.check_admin(by)?;
            Ok(auth.users().keys().cloned().collect())
        };
        let users = self.look(request.metadata(), look).await?;
        Ok(Response::new(AuthUserListResponse { header: header::now(&self.replica), users }))
    }

    async fn role_get(
        &self,
        request: Request<AuthRoleGetRequest>,
    ) -> RpcResult<AuthRoleGetResponse> {
        let (metadata, _, request) = request.into_parts();
        let look = |auth: &detcd_machine::Auth, by: &Requester| {
            auth.check_role_get(by, &request.role)?;
            let role = auth.roles().get(&request.role).ok_or(AuthRejection::RoleNotFound)?;
            Ok(match request.role.as_str() {
                "root" => vec![root_permission()],
                _ => role.permissions.iter().map(messages::permission).collect(),
            })
        };
        let perm = self.look(&metadata, look).await?;
        Ok(Response::new(AuthRoleGetResponse { header: header::now(&self.replica), perm }))
    }

    async fn role_list(
        &self,
        request: Request<AuthRoleListRequest>,
    ) -> RpcResult<AuthRoleListResponse> {
        let look = |auth: &detcd_machine::Auth, by: &Requester| {
            auth.check_admin(by)?;
            Ok(auth.roles().keys().cloned().collect())
        };
        let roles = self.look(request.metadata(), look).await?;
        Ok(Response::new(AuthRoleListResponse { header: header::now(&self.replica), roles }))
    }
}
