//! Sends the requests of the account check.

use detcd_api::authpb::Permission;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};

use super::model::{Change, Span};
use crate::workload::Connection;

/// A connection, and the token that its requests carry. The token may be empty.
#[derive(Clone)]
pub(super) struct Caller {
    pub(super) client: Client<Connection>,
    pub(super) token: String,
}

/// The names of one account in the store.
#[derive(Debug, Clone, Copy)]
pub(super) struct Names(pub(super) u64);

impl Names {
    pub(super) fn user(self) -> String {
        format!("account-{}", self.0)
    }

    pub(super) fn role(self, role: usize) -> String {
        format!("account-{}-{role}", self.0)
    }
}

pub(super) fn password(number: u64) -> String {
    format!("password {number}")
}

/// An error that the store gave, or `None` if the connection failed.
pub(super) type Answer<T> = Result<T, Option<Error>>;

fn answer<T>(result: Result<Response<T>, Status>) -> Answer<T> {
    result.map(Response::into_inner).map_err(|status| Error::from_status(&status))
}

/// A stream with one watch.
pub(super) struct Watch {
    requests: mpsc::Sender<WatchRequest>,
    responses: Streaming<WatchResponse>,
}

impl Watch {
    /// Whether the member answers a progress request before it refuses the next request.
    pub(super) async fn progresses(&mut self) -> Option<bool> {
        let progress = RequestUnion::ProgressRequest(WatchProgressRequest {});
        _ = self.requests.try_send(WatchRequest { request_union: Some(progress) });
        let invalid = WatchCreateRequest { start_revision: -1, ..Default::default() };
        _ = self.requests.try_send(invalid.into());
        let response = match self.responses.message().await {
            Err(status) if status.message().contains("log in again") => return Some(false),
            response => response.ok()??,
        };
        // A stream that is about to end tells each watcher its position.
        let is_answer = !response.canceled && response.watch_id == -1;
        (response.compact_revision == 0).then_some(is_answer || !response.events.is_empty())
    }

    async fn ask(&mut self, request: RequestUnion) -> Option<WatchResponse> {
        self.requests.try_send(WatchRequest { request_union: Some(request) }).ok()?;
        self.responses.message().await.ok()?
    }
}

impl Caller {
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = self.token.parse().ok().filter(|_| !self.token.is_empty()) {
            request.metadata_mut().insert("token", token);
        }
        // Only the member may set this header, so it must have no effect.
        request.metadata_mut().insert("detcd-certificate-user", MetadataValue::from_static("root"));
        request
    }

    pub(super) fn with_token(&self, token: &str) -> Self {
        Self { client: self.client.clone(), token: token.to_owned() }
    }

    pub(super) async fn log_in(&self, name: String, password: String) -> Answer<Self> {
        let response =
            self.client.auth().authenticate(AuthenticateRequest { name, password }).await;
        Ok(self.with_token(&answer(response)?.token))
    }

    /// `password` is the user's new password, if the change sets one.
    pub(super) async fn change(
        &self,
        names: Names,
        change: Change,
        password: String,
    ) -> Answer<()> {
        let (mut auth, name) = (self.client.auth(), names.user());
        match change {
            Change::AddUser => {
                let request = AuthUserAddRequest { name, password, ..Default::default() };
                answer(auth.user_add(self.request(request)).await).map(drop)
            }
            Change::DeleteUser => {
                answer(auth.user_delete(self.request(AuthUserDeleteRequest { name })).await)
                    .map(drop)
            }
            Change::SetPassword => {
                let request =
                    AuthUserChangePasswordRequest { name, password, ..Default::default() };
                answer(auth.user_change_password(self.request(request)).await).map(drop)
            }
            Change::AddRole(role) => {
                let request = AuthRoleAddRequest { name: names.role(role) };
                answer(auth.role_add(self.request(request)).await).map(drop)
            }
            Change::DeleteRole(role) => {
                let request = AuthRoleDeleteRequest { role: names.role(role) };
                answer(auth.role_delete(self.request(request)).await).map(drop)
            }
            Change::GrantRole(role) => {
                let request = AuthUserGrantRoleRequest { user: name, role: names.role(role) };
                answer(auth.user_grant_role(self.request(request)).await).map(drop)
            }
            Change::RevokeRole(role) => {
                let request = AuthUserRevokeRoleRequest { name, role: names.role(role) };
                answer(auth.user_revoke_role(self.request(request)).await).map(drop)
            }
            Change::GrantPermission(role, span, kind) => {
                let (name, perm) = (names.role(role), Some(permission(span, kind.into())));
                let request = AuthRoleGrantPermissionRequest { name, perm };
                answer(auth.role_grant_permission(self.request(request)).await).map(drop)
            }
            Change::RevokePermission(role, span) => {
                let Permission { key, range_end, .. } = permission(span, 0);
                let request =
                    AuthRoleRevokePermissionRequest { role: names.role(role), key, range_end };
                answer(auth.role_revoke_permission(self.request(request)).await).map(drop)
            }
        }
    }

    pub(super) async fn roles_of(&self, name: String) -> Answer<Vec<String>> {
        let response = self.client.auth().user_get(self.request(AuthUserGetRequest { name })).await;
        Ok(answer(response)?.roles)
    }

    pub(super) async fn permissions_of(&self, role: String) -> Answer<Vec<Permission>> {
        let response = self.client.auth().role_get(self.request(AuthRoleGetRequest { role })).await;
        Ok(answer(response)?.perm)
    }

    pub(super) async fn users(&self) -> Answer<Vec<String>> {
        Ok(answer(self.client.auth().user_list(self.request(AuthUserListRequest {})).await)?.users)
    }

    pub(super) async fn roles(&self) -> Answer<Vec<String>> {
        Ok(answer(self.client.auth().role_list(self.request(AuthRoleListRequest {})).await)?.roles)
    }

    pub(super) async fn read(&self, span: Span) -> Answer<()> {
        let Permission { key, range_end, .. } = permission(span, 0);
        let request = RangeRequest { key, range_end, ..Default::default() };
        answer(self.client.kv().range(self.request(request)).await).map(drop)
    }

    pub(super) async fn delete(&self, span: Span, prev_kv: bool) -> Answer<()> {
        let Permission { key, range_end, .. } = permission(span, 0);
        let request = DeleteRangeRequest { key, range_end, prev_kv };
        answer(self.client.kv().delete_range(self.request(request)).await).map(drop)
    }

    pub(super) async fn watch(&self, span: Span) -> Answer<Watch> {
        let (requests, queue) = mpsc::channel(4);
        let opened = self.client.watch().watch(self.request(ReceiverStream::new(queue))).await;
        let mut watch = Watch { requests, responses: answer(opened)? };
        let Permission { key, range_end, .. } = permission(span, 0);
        let create = WatchCreateRequest { key, range_end, ..Default::default() };
        let created = watch.ask(RequestUnion::CreateRequest(create)).await.ok_or(None)?;
        let is_denied = created.cancel_reason.ends_with(Error::PermissionDenied.message());
        if created.canceled { Err(is_denied.then_some(Error::PermissionDenied)) } else { Ok(watch) }
    }
}

pub(super) fn permission(span: Span, perm_type: i32) -> Permission {
    let (key, range_end) = span.to_wire();
    Permission { perm_type, key: key.into(), range_end: range_end.into() }
}
