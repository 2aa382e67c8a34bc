//! The drill that compares the answers to random requests with those of the oracle.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use detcd_api::authpb::UserAddOptions;
use detcd_api::etcdserverpb::*;
use prost::Message;
use prost_reflect::MethodDescriptor;
use sim::cluster::CERTIFICATE_USER;
use tonic::Status;

use super::requests::{accepted, answer};
use super::{Instructor, PATIENCE, raw};
use crate::oracle::{Exchange, Oracle};
use crate::run::operator::mistakes::{Checked, Trouble};
use crate::run::shared::Shared;
use crate::workload::methods::{self, METHODS};
use crate::workload::random_message::{self, PASSWORD, USER};
use crate::workload::{Connection, Protocol};

const REQUESTS: usize = 250;
/// In seconds. No lease may expire during the drill.
const TTL_MIN: i64 = 3_600;
const ROOT: &str = "root";
/// A member names the user of a certificate in this header. A client must not be able to set it.
const FORGED_HEADER: (&str, &str) = ("detcd-certificate-user", ROOT);
/// These methods build up the state that other answers depend on, so they get most of the requests.
const FAVOURITES: [&str; 12] = [
    "Put",
    "Put",
    "Put",
    "Txn",
    "Txn",
    "Range",
    "Range",
    "DeleteRange",
    "Watch",
    "LeaseGrant",
    "RoleGrantPermission",
    "RoleGrantPermission",
];

/// One client of one member.
struct Examiner {
    oracle: Oracle,
    grpc: Connection,
    /// `None` if the client has a certificate, because the JSON gateway then refuses it.
    json: Option<Connection>,
    /// The user of calls without a token.
    certified: Option<&'static str>,
    /// The tokens, by user and auth revision.
    tokens: BTreeMap<(&'static str, u64), String>,
}

impl Instructor {
    pub(super) async fn oracle(&mut self) -> Checked {
        if self.plan.quota > 0 || !self.plan.auto_compaction.is_zero() {
            return Err(Trouble::Unsuitable);
        }
        let member = self.any_member();
        self.await_service(member).await?;
        let (channel, complaints) = (self.channel(member).await?, Shared::<Vec<String>>::default());
        let sink = complaints.clone();
        let protocol =
            Protocol { json: Some(Arc::new(move |it| sink.lock().push(it))), deadline: PATIENCE };
        let certified = self.plan.certifies_clients().then_some(CERTIFICATE_USER);
        let mut examiner = Examiner {
            oracle: Oracle::new(self.clear(member).await?),
            json: certified.is_none().then(|| Connection::new(channel.clone(), protocol)),
            grpc: Connection::new(channel, Protocol::default()),
            certified,
            tokens: BTreeMap::new(),
        };
        if let Some(name) = certified {
            examiner.add_certified_user(name).await?;
        }
        if self.dice.percent(70) {
            examiner.enable_auth().await?;
        }
        for _ in 0..REQUESTS {
            let (method, request) = self.draw_request(examiner.oracle.revision());
            let is_administrative = method.parent_service().name() == "Auth";
            let root_percent = if is_administrative { 80 } else { 30 };
            let user = match self.dice.percent(root_percent) {
                true => Some(ROOT),
                false => *self.dice.pick(&[Some(USER), Some(USER), None]),
            };
            let token = examiner.log_in(user).await?;
            let user = user.filter(|_| token.is_some()).or(certified);
            if examiner.oracle.knows(method.name(), &request, user) {
                let header = token.as_deref().map_or(FORGED_HEADER, |token| ("token", token));
                examiner
                    .exchange(method, request, (user, header), self.dice.percent(25))
                    .await?
                    .ok();
            }
        }
        complaints.lock().pop().map_or(Ok(()), |it| Err(Trouble::Violation(it)))
    }

    /// Removes all leases, keys and history. Returns the revision.
    async fn clear(&self, member: usize) -> Checked<i64> {
        let client = self.connect(member).await?;
        let (mut kv, mut lease) = (client.kv(), client.lease());
        accepted("a put", answer(kv.put(PutRequest::new("oracle", ""))).await)?;
        let listed =
            accepted("the leases", answer(lease.lease_leases(LeaseLeasesRequest {})).await)?;
        for LeaseStatus { id } in listed.leases {
            // The lease may have expired.
            let _ = answer(lease.lease_revoke(LeaseRevokeRequest { id })).await;
        }
        let all = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: false };
        let deleted = accepted("a deletion", answer(kv.delete_range(all)).await)?;
        let revision = deleted.header.unwrap_or_default().revision;
        accepted(
            "a compaction",
            answer(kv.compact(CompactionRequest { revision, physical: false })).await,
        )?;
        Ok(revision)
    }

    fn draw_request(&mut self, revision: i64) -> (&'static MethodDescriptor, Bytes) {
        let method = match self.dice.percent(60) {
            true => methods::named(self.dice.pick::<&str>(&FAVOURITES)),
            false => self.dice.pick(&METHODS),
        };
        let message = random_message::draw(&method.input(), revision, &mut self.dice);
        let request = match message.transcode_to::<LeaseGrantRequest>() {
            Ok(LeaseGrantRequest { ttl, id }) if method.name() == "LeaseGrant" => {
                LeaseGrantRequest { ttl: ttl.max(TTL_MIN), id }.encode_to_vec()
            }
            _ => message.encode_to_vec(),
        };
        (method, request.into())
    }
}

impl Examiner {
    /// No random request names this user, so it always exists.
    async fn add_certified_user(&mut self, name: &str) -> Checked {
        let options = Some(UserAddOptions { no_password: true });
        let add = AuthUserAddRequest { options, ..AuthUserAddRequest::new(name, "") };
        self.prepare("UserAdd", add).await.map(drop)
    }

    async fn enable_auth(&mut self) -> Checked {
        for name in [ROOT, USER] {
            self.prepare("UserAdd", AuthUserAddRequest::new(name, PASSWORD)).await?;
            self.prepare("RoleAdd", AuthRoleAddRequest { name: name.into() }).await?;
            let grant = AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
            self.prepare("UserGrantRole", grant).await?;
        }
        if let Some(name) = self.certified {
            let grant = AuthUserGrantRoleRequest { user: name.into(), role: USER.into() };
            self.prepare("UserGrantRole", grant).await?;
        }
        self.prepare("AuthEnable", AuthEnableRequest {}).await.map(drop)
    }

    /// Returns `None` if the user cannot log in.
    async fn log_in(&mut self, user: Option<&'static str>) -> Checked<Option<String>> {
        let Some((user, password)) = user.and_then(|it| Some((it, self.oracle.password(it)?)))
        else {
            return Ok(None);
        };
        let key = (user, self.oracle.auth_revision());
        if !self.tokens.contains_key(&key) {
            let login = AuthenticateRequest { name: user.into(), password: password.into() };
            let response = AuthenticateResponse::decode(self.prepare("Authenticate", login).await?);
            self.tokens.insert(key, response.unwrap_or_default().token);
        }
        Ok(self.tokens.get(&key).cloned())
    }

    /// Sends a request that needs no token, and must succeed.
    async fn prepare(&mut self, method: &str, request: impl Message) -> Checked<Bytes> {
        let (request, caller) = (request.encode_to_vec().into(), (self.certified, FORGED_HEADER));
        accepted(method, self.exchange(methods::named(method), request, caller, false).await?)
    }

    /// Returns the answer if the oracle agrees with it.
    async fn exchange(
        &mut self,
        method: &MethodDescriptor,
        request: Bytes,
        (user, header): (Option<&str>, raw::Header<'_>),
        prefers_json: bool,
    ) -> Checked<Result<Bytes, Status>> {
        let connection = self.json.as_ref().filter(|_| prefers_json).unwrap_or(&self.grpc);
        let path = methods::grpc_path(method);
        let answer = raw::call(connection, &path, Some(header), request.clone(), PATIENCE).await;
        let exchange = Exchange { method: method.name(), user, request: &request, answer: &answer };
        self.oracle.check(&exchange).map_err(|problem| {
            Trouble::Violation(format!("{}: {problem}", raw::describe(method, &request, user)))
        })?;
        Ok(answer)
    }
}
