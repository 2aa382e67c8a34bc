//! Turns authentication on, and logs clients in.

use detcd_api::authpb::{Permission, permission};
use detcd_api::etcdserverpb::{
    AuthEnableRequest, AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthUserAddRequest,
    AuthUserGrantRoleRequest, AuthenticateRequest, AuthenticateResponse,
};

use crate::connection::{CLIENTS_PER_CONNECTION, Connection, method};
use crate::failure::{Result, ensure};
use crate::process::Servers;

pub(crate) const ROOT: &str = "root";
/// May read and write the keys from `a` to `z`. Unlike root's requests, its requests need a check of permissions.
pub(crate) const USER: &str = "user";
const PASSWORD: &str = "password";

pub(crate) async fn enable_auth(servers: &Servers) -> Result<()> {
    let admin = Connection::to_first(servers).await?;
    for name in [ROOT, USER] {
        admin
            .unary::<()>(method!("Auth/UserAdd"), &AuthUserAddRequest::new(name, PASSWORD))
            .await?;
        admin
            .unary::<()>(method!("Auth/RoleAdd"), &AuthRoleAddRequest { name: name.into() })
            .await?;
        let grant = AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
        admin.unary::<()>(method!("Auth/UserGrantRole"), &grant).await?;
    }
    let perm_type = permission::Type::Readwrite.into();
    let perm = Some(Permission { perm_type, key: "a".into(), range_end: "z".into() });
    let grant = AuthRoleGrantPermissionRequest { name: USER.into(), perm };
    admin.unary::<()>(method!("Auth/RoleGrantPermission"), &grant).await?;
    admin.unary::<()>(method!("Auth/AuthEnable"), &AuthEnableRequest {}).await?;
    ensure!(admin.revision().await.is_err(), "a read without a token succeeded");
    Ok(())
}

/// Returns a connection for each client. Clients that share a connection also share a token.
pub(crate) async fn log_in(
    servers: &Servers,
    name: &str,
    clients: usize,
) -> Result<Vec<Connection>> {
    let request = AuthenticateRequest { name: name.into(), password: PASSWORD.into() };
    let mut connections = Vec::new();
    for _ in 0..clients.div_ceil(CLIENTS_PER_CONNECTION) {
        let connection = Connection::to_first(servers).await?;
        let response: AuthenticateResponse =
            connection.unary(method!("Auth/Authenticate"), &request).await?;
        connections.push(connection.with_token(&response.token)?);
    }
    Ok(connections.into_iter().cycle().take(clients).collect())
}
