//! Sends one request after the other, and lets the oracle judge each answer.

use std::sync::Arc;

use bytes::Bytes;
use detcd_api::authpb::UserAddOptions;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use prost::Message;
use prost_reflect::{DynamicMessage, MethodDescriptor};
use tonic::Status;

use super::TTL_MIN;
use super::tokens::Tokens;
use super::watches::Watch;
use crate::oracle::{Exchange, Oracle};
use crate::run::operator::drills::requests::accepted;
use crate::run::operator::drills::{PATIENCE, raw};
use crate::run::operator::mistakes::{Checked, Trouble};
use crate::run::shared::Shared;
use crate::workload::random_message::{PASSWORD, USER};
use crate::workload::{Connection, Protocol, methods};

pub(super) const ROOT: &str = "root";
/// A member names the user of a certificate in this header. Calls without a token forge it, to test
/// that members ignore it.
pub(super) const FORGED_HEADER: raw::Header<'_> = ("detcd-certificate-user", ROOT);

/// The user that a request acts as, and the header that it carries.
pub(super) type Caller<'a> = (Option<&'static str>, raw::Header<'a>);

/// The preferred member and protocol of a request. Only linearizable requests change the member.
#[derive(Clone, Copy, Default)]
pub(super) struct Route {
    /// A place in [`Examiner::channels`].
    pub(super) member: usize,
    pub(super) is_json: bool,
}

pub(super) struct Examiner {
    pub(super) oracle: Oracle,
    pub(super) channels: Vec<Channel>,
    /// The place in `channels` of a member that has applied all changes.
    pub(super) current: usize,
    pub(super) tokens: Tokens,
    pub(super) watches: Vec<Watch>,
    /// Whether requests that would lock root out are skipped.
    pub(super) protects_root: bool,
    /// The user of calls without a token.
    certified: Option<&'static str>,
    is_proxied: bool,
    /// The flaws in the answers of the JSON gateway.
    complaints: Shared<Vec<String>>,
}

impl Examiner {
    pub(super) fn new(
        oracle: Oracle,
        channels: Vec<Channel>,
        certified: Option<&'static str>,
        is_proxied: bool,
    ) -> Self {
        let (current, tokens, watches, protects_root, complaints) = Default::default();
        Self {
            oracle,
            channels,
            current,
            tokens,
            watches,
            protects_root,
            certified,
            is_proxied,
            complaints,
        }
    }

    /// A restart ends watches and simple tokens. The first member must have applied all changes.
    pub(super) fn reconnect(&mut self, channels: Vec<Channel>) {
        (self.channels, self.tokens, self.watches) = (channels, Tokens::default(), Vec::new());
        self.current = 0;
    }

    /// Compacts the history that the oracle does not know, and adds a lease and the first accounts.
    pub(super) async fn begin(&mut self, enables_auth: bool) -> Checked {
        self.prepare("Put", PutRequest::new("oracle", "")).await?;
        let revision = self.oracle.revision();
        self.prepare("Compact", CompactionRequest { revision, physical: false }).await?;
        self.prepare("LeaseGrant", LeaseGrantRequest { ttl: TTL_MIN, id: 1 }).await?;
        if let Some(name) = self.certified {
            // No random request names this user, so it always exists.
            let options = Some(UserAddOptions { no_password: true });
            self.prepare(
                "UserAdd",
                AuthUserAddRequest { options, ..AuthUserAddRequest::new(name, "") },
            )
            .await?;
        }
        if !enables_auth {
            return Ok(());
        }
        for name in [ROOT, USER] {
            self.prepare("UserAdd", AuthUserAddRequest::new(name, PASSWORD)).await?;
            self.prepare("RoleAdd", AuthRoleAddRequest { name: name.into() }).await?;
        }
        for (user, role) in [(ROOT, ROOT), (USER, USER), (self.certified.unwrap_or(USER), USER)] {
            self.prepare(
                "UserGrantRole",
                AuthUserGrantRoleRequest { user: user.into(), role: role.into() },
            )
            .await?;
        }
        self.prepare("AuthEnable", AuthEnableRequest {}).await?;
        self.await_all_members().await
    }

    pub(super) fn finish(self) -> Checked {
        self.complaints.lock().pop().map_or(Ok(()), |it| Err(Trouble::Violation(it)))
    }

    /// Sends a request if the oracle knows its answer. If `user` cannot log in, the request has no token.
    pub(super) async fn send(
        &mut self,
        method: &MethodDescriptor,
        request: &DynamicMessage,
        user: Option<&'static str>,
        route: Route,
    ) -> Checked {
        let token = self.fresh_token(user).await?;
        let caller = match &token {
            Some(token) => (user, ("token", token.as_str())),
            None => (self.certified, FORGED_HEADER),
        };
        let (name, request) = (method.name(), Bytes::from(request.encode_to_vec()));
        let locks_out =
            || self.oracle.after(name, &request, caller.0).is_some_and(|it| !it.admits_root());
        if self.protects_root && method.parent_service().name() == "Auth" && locks_out() {
            return Ok(());
        }
        let before = (self.oracle.revision(), self.oracle.auth_state());
        if self.oracle.knows(name, &request, caller.0) {
            // The JSON gateway refuses clients whose certificates name a user.
            let uses_json = route.is_json && self.certified.is_none();
            let known = self.current;
            if is_linearizable(method, &request) {
                self.current = route.member;
            }
            if self.exchange(method, request, caller, uses_json).await?.is_err() {
                self.current = known;
            }
        } else if name == "Watch"
            && let Ok(WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }) =
                WatchRequest::decode(request)
        {
            self.open_watch(create, caller).await?;
        }
        if self.oracle.auth_state() != before.1 {
            // As in etcd, a member checks some permissions against its own state, without a read index.
            self.await_all_members().await?;
        }
        if (self.oracle.revision(), self.oracle.auth_state()) != before {
            self.read_watches().await?;
        }
        Ok(())
    }

    pub(super) async fn change_alarm(&mut self, member_id: u64, action: AlarmAction) -> Checked {
        let request =
            AlarmRequest { action: action.into(), member_id, alarm: AlarmType::Nospace.into() };
        self.send_as_root("Alarm", &request).await
    }

    pub(super) async fn send_as_root(&mut self, method: &str, request: &impl Message) -> Checked {
        self.send_as(Some(ROOT), method, request).await
    }

    pub(super) async fn send_as(
        &mut self,
        user: Option<&'static str>,
        method: &str,
        request: &impl Message,
    ) -> Checked {
        self.send(methods::named(method), &dynamic(method, request), user, Route::default()).await
    }

    /// Compares the whole state of the first member with the oracle's.
    pub(super) async fn take_inventory(&mut self) -> Checked {
        for (method, request) in self.oracle.inventory() {
            let method = methods::named(method);
            let request = DynamicMessage::decode(method.input(), &request[..]);
            let request = request.expect("the request fits its method");
            self.send(method, &request, Some(ROOT), Route::default()).await?;
        }
        let history = WatchCreateRequest {
            range_end: "\0".into(),
            start_revision: self.oracle.compacted(),
            prev_kv: true,
            ..WatchCreateRequest::key("\0")
        };
        self.send_as_root("Watch", &WatchRequest::from(history)).await
    }

    /// The member that has answered a change must show it at once, even without a read index.
    pub(super) async fn read_local_state(&mut self) -> Checked {
        self.send_as_root("LeaseLeases", &()).await?;
        self.send_as_root("Range", &RangeRequest { serializable: true, ..RangeRequest::all() })
            .await
    }

    /// Waits until all members have applied all changes.
    pub(super) async fn await_all_members(&mut self) -> Checked {
        for member in 0..self.channels.len() {
            self.current = member;
            self.prepare("AuthStatus", AuthStatusRequest {}).await?;
        }
        Ok(())
    }

    /// Sends a request that needs no token, and must succeed.
    pub(super) async fn prepare(&mut self, method: &str, request: impl Message) -> Checked<Bytes> {
        let (request, caller) = (request.encode_to_vec().into(), (self.certified, FORGED_HEADER));
        accepted(method, self.exchange(methods::named(method), request, caller, false).await?)
    }

    /// Returns the answer if the oracle agrees with it.
    async fn exchange(
        &mut self,
        method: &MethodDescriptor,
        request: Bytes,
        (user, header): Caller<'_>,
        uses_json: bool,
    ) -> Checked<Result<Bytes, Status>> {
        let complaints = self.complaints.clone();
        let json = uses_json.then(|| Arc::new(move |it| complaints.lock().push(it)) as _);
        let connection = Connection::new(
            self.channels[self.current].clone(),
            Protocol { json, deadline: PATIENCE },
        );
        let path = methods::grpc_path(method);
        let answer = raw::call(&connection, &path, Some(header), request.clone(), PATIENCE).await;
        let is_proxied = self.is_proxied;
        let exchange = Exchange {
            method: method.name(),
            user,
            request: &request,
            answer: &answer,
            is_proxied,
        };
        self.oracle.check(&exchange).map_err(|problem| {
            Trouble::Violation(format!("{}: {problem}", raw::describe(method, &request, user)))
        })?;
        Ok(answer)
    }
}

/// Whether a member that lags must still give the current answer, including its header.
fn is_linearizable(method: &MethodDescriptor, request: &[u8]) -> bool {
    use request_op::Request::{RequestRange, RequestTxn};
    match method.name() {
        "Range" | "RangeStream" => RangeRequest::decode(request).is_ok_and(|it| !it.serializable),
        "Txn" => TxnRequest::decode(request).is_ok_and(|txn| {
            txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
                Some(RequestRange(range)) => !range.serializable,
                Some(RequestTxn(_)) => false,
                _ => true,
            })
        }),
        "Put" | "DeleteRange" | "Compact" | "LeaseGrant" | "LeaseRevoke" | "Alarm" => true,
        _ => method.parent_service().name() == "Auth",
    }
}

fn dynamic(method: &str, request: &impl Message) -> DynamicMessage {
    let decoded =
        DynamicMessage::decode(methods::named(method).input(), &request.encode_to_vec()[..]);
    decoded.expect("the request fits its method")
}
