//! The drill in which a user loses its access while its member is cut off. The member learns of the change late, and
//! often only through a snapshot.

use detcd_api::authpb::Permission;
use detcd_api::authpb::permission::Type;
use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use detcd_node::auth::{ACCEPTS_LOCAL_TOKEN, LOCAL_TOKEN_PREFIX};
use detcd_node::grpc::Channel;
use futures_util::{StreamExt, stream};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::{Request, Status};

use super::login::{Login, ROOT};
use super::requests::{accepted, answer, refused};
use super::{Instructor, watches};
use crate::run::operator::mistakes::{Checked, Trouble, require};

/// The name of a user, of its role, and of the key that the role may read.
const TENANT: &str = "tenant";
const PASSWORD: &str = "first";
/// The value that the key gets after the lockout.
const SECRET: &str = "secret";
/// With a larger `snapshot-count`, the writes that cause a snapshot would take too long.
const SNAPSHOT_COUNT_MAX: u64 = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lockout {
    ChangePassword,
    DeleteUser,
    /// Another user gets the name and the role.
    ReplaceUser,
    RevokeRole,
    DeleteRole,
    RevokePermission,
    GrantOnlyWrites,
}

impl Lockout {
    const ALL: [Self; 7] = [
        Self::ChangePassword,
        Self::DeleteUser,
        Self::ReplaceUser,
        Self::RevokeRole,
        Self::DeleteRole,
        Self::RevokePermission,
        Self::GrantOnlyWrites,
    ];

    async fn perform(self, root: &Login) -> Checked {
        let name = || TENANT.to_owned();
        match self {
            Self::ChangePassword => {
                let (password, hashed_password) = ("second".to_owned(), String::new());
                let change =
                    AuthUserChangePasswordRequest { name: name(), password, hashed_password };
                root.change("UserChangePassword", change).await
            }
            Self::DeleteUser | Self::ReplaceUser => {
                root.change("UserDelete", AuthUserDeleteRequest { name: name() }).await
            }
            Self::RevokeRole => {
                let revoke = AuthUserRevokeRoleRequest { name: name(), role: name() };
                root.change("UserRevokeRole", revoke).await
            }
            Self::DeleteRole => {
                root.change("RoleDelete", AuthRoleDeleteRequest { role: name() }).await
            }
            Self::RevokePermission => {
                let (key, range_end) = (TENANT.into(), Default::default());
                let revoke = AuthRoleRevokePermissionRequest { role: name(), key, range_end };
                root.change("RoleRevokePermission", revoke).await
            }
            Self::GrantOnlyWrites => root.change("RoleGrantPermission", grant(Type::Write)).await,
        }
    }
}

impl Instructor {
    pub(super) async fn lockout(&mut self) -> Checked {
        self.leader_among(3)?;
        if self.plan.quota > 0 {
            return Err(Trouble::Unsuitable);
        }
        self.settle().await?;
        let member = self.any_member();
        let (others, client) = (self.followers_of(member), self.connect(member).await?);
        let other = *self.dice.pick(&others);
        add_accounts(&client).await?;
        let tenant = self.log_in(member, TENANT, false).await?;
        let create = WatchRequest::from(WatchCreateRequest::key(TENANT));
        let requests = tenant.sign(stream::iter([create]).chain(stream::pending()));
        let mut events = accepted("a watch", answer(client.watch().watch(requests)).await)?;
        let created = watches::next(&mut events).await?;
        require(!created.canceled, || format!("a permitted watch gets {created:?}"))?;

        self.members.cluster.isolate(member);
        self.settle_among(&others).await?;
        let rescuer = self.rescue(member, other).await?;
        let lockout = *self.dice.pick(&Lockout::ALL);
        lockout.perform(&self.log_in(other, ROOT, false).await?).await?;
        // Each change ends all signed tokens.
        let new_root = || self.log_in(other, ROOT, false);
        if lockout == Lockout::ReplaceUser {
            new_root().await?.change("UserAdd", AuthUserAddRequest::new(TENANT, "second")).await?;
            new_root().await?.change("UserGrantRole", own_role(TENANT)).await?;
        }
        let root = new_root().await?;
        let count = self.plan.snapshot_count;
        let purges = count <= SNAPSHOT_COUNT_MAX && self.dice.percent(70);
        for _ in 0..if purges { 3 * count } else { 1 } {
            root.change("Put", PutRequest::new(TENANT, SECRET)).await?;
        }
        let snapshots = || self.members.cluster.observed().snapshots_installed();
        let snapshots_before = snapshots();
        self.repair();
        self.settle().await?;

        let read = RangeRequest { serializable: true, ..RangeRequest::key(TENANT) };
        require(tenant.call("Range", read.clone()).await.is_err(), || {
            format!("member {member} accepts an old token after {lockout:?}")
        })?;
        require(rescuer.call("Status", ()).await.is_err(), || {
            format!("member {member} accepts a local token after {lockout:?}")
        })?;
        let root = self.log_in(member, ROOT, false).await?;
        let found = accepted("a read", answer(client.kv().range(root.sign(read))).await)?.kvs;
        require(found.first().is_some_and(|kv| kv.value == SECRET), || {
            format!("member {member} reads {found:?} after it has caught up")
        })?;
        if !matches!(lockout, Lockout::ChangePassword | Lockout::ReplaceUser) {
            SimRuntime::sleep(watches::GRACE_PERIOD).await;
        }
        let next = watches::after_progress(&mut events).await;
        // A new password leaves the permission. In a snapshot, it looks like a replaced user.
        let is_permitted = lockout == Lockout::ChangePassword;
        let is_right = match &next {
            Ok(Some(next)) => next.compact_revision > 0 || is_permitted && !next.events.is_empty(),
            Ok(None) => false,
            Err(status) => {
                watches::asks_for_login(status) && (!is_permitted || snapshots() > snapshots_before)
            }
        };
        require(is_right, || format!("after {lockout:?}, the user's watch gets {next:?}"))?;
        if matches!(lockout, Lockout::ChangePassword | Lockout::DeleteUser | Lockout::ReplaceUser) {
            let login = authenticate(&client, TENANT, PASSWORD, false).await;
            refused("the old password", login, Error::AuthFailed)?;
        }
        Ok(())
    }

    /// Checks that a local token opens only a few calls, and only on the member that has no quorum.
    async fn rescue(&mut self, member: usize, other: usize) -> Checked<Login> {
        let user = *self.dice.pick(&[ROOT, TENANT]);
        let login = authenticate(&self.connect(member).await?, user, "wrong", true).await;
        refused("a wrong password without a quorum", login, Error::AuthFailed)?;
        let rescuer = self.log_in(member, user, true).await?;
        let healthy = self.log_in(other, user, true).await?;
        let is_local = |login: &Login| login.token.starts_with(LOCAL_TOKEN_PREFIX);
        require(is_local(&rescuer) && !is_local(&healthy), || {
            format!("member {member} must issue a local token, and member {other} must not")
        })?;
        for method in ["Status", "MemberList"] {
            accepted(method, rescuer.call(method, ()).await)?;
        }
        let snapshot = rescuer.call("Snapshot", ()).await;
        match user {
            ROOT => accepted("a snapshot with root's local token", snapshot)?,
            _ => refused("a snapshot with a local token", snapshot, Error::PermissionDenied)?,
        }
        let read = RangeRequest { serializable: true, ..RangeRequest::key(TENANT) };
        let elsewhere = Login { token: rescuer.token.clone(), ..healthy };
        for (call, answer) in [
            ("a read", rescuer.call("Range", read).await),
            ("a put", rescuer.call("Put", PutRequest::new(TENANT, "")).await),
            ("a defragmentation", rescuer.call("Defragment", ()).await),
            ("another member's status", elsewhere.call("Status", ()).await),
        ] {
            refused(&format!("{call} with a local token"), answer, Error::InvalidAuthToken)?;
        }
        Ok(rescuer)
    }

    async fn log_in(&self, member: usize, user: &str, accepts_local: bool) -> Checked<Login> {
        let login = authenticate(&self.connect(member).await?, user, PASSWORD, accepts_local).await;
        Ok(Login { token: accepted("a login", login)?, channel: self.channel(member).await? })
    }
}

async fn authenticate(
    client: &Client<Channel>,
    user: &str,
    password: &str,
    accepts_local: bool,
) -> Result<String, Status> {
    let mut request =
        Request::new(AuthenticateRequest { name: user.into(), password: password.into() });
    if accepts_local {
        request.metadata_mut().insert(ACCEPTS_LOCAL_TOKEN, 1.into());
    }
    Ok(answer(client.auth().authenticate(request)).await?.token)
}

async fn add_accounts(client: &Client<Channel>) -> Checked {
    let mut auth = client.auth();
    for name in [ROOT, TENANT] {
        accepted("UserAdd", answer(auth.user_add(AuthUserAddRequest::new(name, PASSWORD))).await)?;
        accepted("RoleAdd", answer(auth.role_add(AuthRoleAddRequest { name: name.into() })).await)?;
        accepted("UserGrantRole", answer(auth.user_grant_role(own_role(name))).await)?;
    }
    let granted = answer(auth.role_grant_permission(grant(Type::Readwrite))).await;
    accepted("RoleGrantPermission", granted)?;
    accepted("AuthEnable", answer(auth.auth_enable(AuthEnableRequest {})).await).map(drop)
}

fn own_role(user: &str) -> AuthUserGrantRoleRequest {
    AuthUserGrantRoleRequest { user: user.into(), role: user.into() }
}

fn grant(access: Type) -> AuthRoleGrantPermissionRequest {
    let perm = Permission { perm_type: access.into(), key: TENANT.into(), ..Default::default() };
    AuthRoleGrantPermissionRequest { name: TENANT.into(), perm: Some(perm) }
}
