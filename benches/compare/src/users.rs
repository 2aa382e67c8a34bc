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
/// Logins are not measured, so they should take little time.
pub(crate) const CHEAP_PASSWORDS_FLAG: &str = "--bcrypt-cost=4";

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
    let mut connections = Vec::new();
    for _ in 0..clients.div_ceil(CLIENTS_PER_CONNECTION) {
        connections.push(log_in_on(Connection::to_first(servers).await?, name).await?);
    }
    Ok(connections.into_iter().cycle().take(clients).collect())
}

pub(crate) async fn log_in_on(connection: Connection, name: &str) -> Result<Connection> {
    let request = AuthenticateRequest { name: name.into(), password: PASSWORD.into() };
    let AuthenticateResponse { token, .. } =
        connection.unary(method!("Auth/Authenticate"), &request).await?;
    connection.with_token(&token)
}
