//! The drill that compares the answers to random requests with those of the oracle. One member may lag. Between the
//! requests, members restart and time passes.

mod combinations;
mod examiner;
mod interruptions;
mod tokens;
mod tuning;
mod watches;

use std::ops::RangeInclusive;
use std::time::Duration;

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use openraft_rt::AsyncRuntime;
use prost_reflect::{DynamicMessage, MethodDescriptor, ReflectMessage, Value};
use sim::SimRuntime;
use sim::cluster::{CERTIFICATE_USER, PROXY};

use self::examiner::{Examiner, ROOT, Route};
use super::requests::{accepted, answer};
use super::{COMMIT_TIME, Instructor};
use crate::oracle::Oracle;
use crate::plan::Proxy;
use crate::run::cluster::links::Link;
use crate::run::cluster::proxy;
use crate::run::operator::mistakes::{Checked, Trouble};
use crate::step::Degradation;
use crate::workload::methods::{self, METHODS};
use crate::workload::random_message::{self, USER};

const REQUESTS: usize = 250;
/// In seconds. No lease may expire during the drill.
const TTL_MIN: i64 = 3_600;
/// The latency of one member's links. That member has not applied a request when the next one arrives.
const LAG: RangeInclusive<Duration> = Duration::from_millis(8)..=Duration::from_millis(20);
/// With a shorter log, the lagging member could need a snapshot, which ends its simple tokens.
const SNAPSHOT_COUNT_MIN: u64 = 100;
/// These methods have the most options, or build up the state that other answers depend on.
const FAVOURITES: [&str; 17] = [
    "Put",
    "Put",
    "Put",
    "Txn",
    "Txn",
    "Range",
    "Range",
    "RangeStream",
    "DeleteRange",
    "Watch",
    "Watch",
    "LeaseGrant",
    "LeaseKeepAlive",
    "LeaseTimeToLive",
    "RoleGrantPermission",
    "RoleGrantPermission",
    "RoleGrantPermission",
];
/// The methods that use the cache and the namespace of the gRPC proxy.
const PROXIED: [&str; 8] =
    ["Watch", "Put", "Txn", "Txn", "Range", "Range", "DeleteRange", "Compact"];

/// The requests that were drawn so far.
type Earlier = Vec<(&'static MethodDescriptor, DynamicMessage)>;

impl Instructor {
    pub(super) async fn oracle(&mut self) -> Checked {
        if self.plan.quota > 0 || !self.plan.auto_compaction.is_zero() {
            return Err(Trouble::Unsuitable);
        }
        let member = self.any_member();
        self.settle().await?;
        let oracle = self.clear(member).await?;
        // With several members, the proxy may read from one that lags.
        if self.members.count() == 1 && !self.plan.tls && self.dice.percent(25) {
            return self.examine_proxy(oracle).await;
        }
        let certified = self.plan.certifies_clients().then_some(CERTIFICATE_USER);
        let mut examiner =
            Examiner::new(oracle, self.channels_from(member).await?, certified, false);
        let slow = self.any_member();
        for other in self
            .followers_of(slow)
            .into_iter()
            .filter(|_| self.plan.snapshot_count >= SNAPSHOT_COUNT_MIN)
        {
            self.members.links.degrade_link(Link::between(slow, other), &Degradation::Delay(LAG));
        }
        examiner.begin(self.dice.percent(70)).await?;
        let mut earlier = Vec::new();
        for _ in 0..REQUESTS {
            match self.dice.weighted(&[184, 5, 6, 3, 2]) {
                0 => self.ask_at_random(&mut examiner, &mut earlier).await?,
                1 => {
                    examiner.send_as_root("Txn", &self.draw_family()).await?;
                    examiner.send_as_root("Txn", &self.draw_read_after_deletion()).await?;
                    examiner.send_as_root("Txn", &self.draw_put_after_deletion()).await?;
                }
                2 => examiner.try_old_tokens(&mut self.dice).await?,
                3 => examiner.change_alarm(1, AlarmAction::Activate).await?,
                _ => {
                    self.restart_some().await;
                    self.settle().await?;
                    examiner.reconnect(self.channels_from(member).await?);
                }
            }
        }
        examiner.finish()
    }

    async fn ask_at_random(&mut self, examiner: &mut Examiner, earlier: &mut Earlier) -> Checked {
        if let Some(id) = examiner.oracle.full_members().pop().filter(|_| self.dice.percent(12)) {
            examiner.change_alarm(id, AlarmAction::Deactivate).await?;
        }
        let methods = self.dice.percent(60).then_some(&FAVOURITES[..]);
        let (method, request) = self.draw_request(methods, examiner, earlier);
        let user = self.draw_user(method);
        let member = self.dice.index(examiner.channels.len());
        examiner
            .send(method, &request, user, Route { member, is_json: self.dice.percent(25) })
            .await?;
        if self.dice.percent(20) {
            examiner.read_local_state().await?;
            examiner.send_as_root("Hash", &()).await?;
        }
        Ok(())
    }

    async fn examine_proxy(&mut self, oracle: Oracle) -> Checked {
        let flags = *self.dice.pick(&["", "--namespace=space/"]);
        let running =
            proxy::start(&self.members, Proxy::Grpc, false, "examined-proxy", flags).await;
        self.client = self.client.clone().with_proxy(running.host.clone());
        let mut examiner = Examiner::new(oracle, vec![self.channel(PROXY).await?], None, true);
        examiner.begin(false).await?;
        let mut earlier = Vec::new();
        for _ in 0..REQUESTS {
            let (method, mut request) = self.draw_request(Some(&PROXIED), &examiner, &mut earlier);
            // Only serializable reads use the cache. Other requests lack the field.
            let _ =
                request.try_set_field_by_name("serializable", Value::Bool(self.dice.percent(80)));
            if !depends_on_namespace(&request, false) {
                examiner.send(method, &request, None, Route::default()).await?;
                examiner.read_local_state().await?;
            }
        }
        running.stop().await;
        examiner.finish()
    }

    /// Connects to all members. The channel to `first` comes first.
    async fn channels_from(&self, first: usize) -> Checked<Vec<Channel>> {
        self.channels(&[vec![first], self.followers_of(first)].concat()).await
    }

    async fn channels(&self, members: &[usize]) -> Checked<Vec<Channel>> {
        let mut channels = Vec::new();
        for member in members {
            channels.push(self.channel(*member).await?);
        }
        Ok(channels)
    }

    /// Removes all leases and keys. Returns the oracle for the empty cluster.
    async fn clear(&self, member: usize) -> Checked<Oracle> {
        let client = self.connect(member).await?;
        let mut lease = client.lease();
        let listed =
            accepted("the leases", answer(lease.lease_leases(LeaseLeasesRequest {})).await)?;
        for LeaseStatus { id } in listed.leases {
            // The lease may have expired.
            let _ = answer(lease.lease_revoke(LeaseRevokeRequest { id })).await;
        }
        let all = DeleteRangeRequest { key: "\0".into(), range_end: "\0".into(), prev_kv: false };
        let deleted = accepted("a deletion", answer(client.kv().delete_range(all)).await)?;
        let auth = accepted(
            "the auth status",
            answer(client.auth().auth_status(AuthStatusRequest {})).await,
        )?;
        Ok(Oracle::new(deleted.header.unwrap_or_default().revision, auth.auth_revision))
    }

    async fn restart_some(&mut self) {
        if self.dice.percent(60) {
            SimRuntime::sleep(COMMIT_TIME).await;
        }
        let (cluster, first) = (&self.members.cluster, self.dice.index(self.members.count()));
        for member in self.members.all().skip(first) {
            if self.dice.percent(50) { cluster.kill(member) } else { cluster.power_loss(member) }
        }
        self.repair();
    }

    /// Draws a request for one of `methods`, or for any method. Some requests repeat one of `earlier` or use its
    /// keys, so that they meet caches, permissions and watchers.
    fn draw_request(
        &mut self,
        methods: Option<&[&str]>,
        examiner: &Examiner,
        earlier: &mut Earlier,
    ) -> (&'static MethodDescriptor, DynamicMessage) {
        let recent = &earlier[earlier.len().saturating_sub(8)..];
        if !earlier.is_empty() && self.dice.percent(25) {
            return self.dice.pick(recent).clone();
        }
        let method = match methods {
            Some(names) => methods::named(self.dice.pick::<&str>(names)),
            None => self.dice.pick(&METHODS),
        };
        let mut request =
            random_message::draw(&method.input(), examiner.oracle.revision(), &mut self.dice);
        if let Some(ttl) = request.get_field_by_name_mut("TTL").and_then(Value::as_i64_mut) {
            *ttl = TTL_MIN.max(*ttl);
        }
        if !earlier.is_empty() && self.dice.percent(40) {
            random_message::copy_range(&self.dice.pick(recent).1, &mut request);
        }
        earlier.push((method, request.clone()));
        (method, request)
    }

    fn draw_user(&mut self, method: &MethodDescriptor) -> Option<&'static str> {
        let root_percent = if method.parent_service().name() == "Auth" { 80 } else { 30 };
        if self.dice.percent(root_percent) {
            Some(ROOT)
        } else {
            *self.dice.pick(&[Some(USER), Some(USER), None])
        }
    }

    /// Draws a transaction that puts many keys, of which some are prefixes of others.
    fn draw_family(&mut self) -> TxnRequest {
        let mut keys = vec![b"a".to_vec()];
        for place in 0..13 {
            let children = [0, b'a', 255].map(|last| [&keys[place][..], &[last]].concat());
            keys.extend(children);
        }
        let lease = self.dice.below(2).cast_signed();
        keys.retain(|_| self.dice.percent(60));
        let success = keys
            .into_iter()
            .map(|key| PutRequest { lease, ..PutRequest::new(key, "") }.into())
            .collect();
        TxnRequest { success, ..Default::default() }
    }

    /// Draws a transaction that keeps a value or a lease of a key, and may delete that key first. Only a deletion
    /// without an end may overlap a put.
    fn draw_put_after_deletion(&mut self) -> TxnRequest {
        let delete = DeleteRangeRequest::between(*self.dice.pick(&["a", "aa", "b"]), "\0");
        let ignore_value = self.dice.percent(50);
        let key = *self.dice.pick(&["a", "a\0", "aa", "aaa"]);
        let put =
            PutRequest { ignore_value, ignore_lease: !ignore_value, ..PutRequest::new(key, "") };
        TxnRequest {
            success: self.dice.shuffled(vec![delete.into(), put.into()]),
            ..Default::default()
        }
    }

    /// Draws a transaction that deletes some keys of [`Self::draw_family`], and then reads a few of the remaining ones.
    fn draw_read_after_deletion(&mut self) -> TxnRequest {
        let (key, range_end) = *self.dice.pick(&[("a", "a\0a"), ("a\0", "aa"), ("aaa", "b")]);
        let delete =
            DeleteRangeRequest { key: key.into(), range_end: range_end.into(), prev_kv: false };
        let read = RangeRequest {
            limit: *self.dice.pick(&[1, 2, 5]),
            sort_order: *self.dice.pick(&[0, 0, 1, 2]),
            ..RangeRequest::between("a", "b")
        };
        TxnRequest { success: vec![delete.into(), read.into()], ..Default::default() }
    }
}

/// A namespace makes an empty key valid. It also gives an open-ended deletion an end, and only then does etcd refuse a
/// put into that range in the same transaction.
fn depends_on_namespace(message: &DynamicMessage, is_nested: bool) -> bool {
    let bytes = |name| message.get_field_by_name(name).and_then(|it| it.as_bytes().cloned());
    let is_deletion = message.descriptor().name() == "DeleteRangeRequest";
    let mut values =
        message.fields().flat_map(|(_, it)| it.as_list().unwrap_or(std::slice::from_ref(it)));
    bytes("key").is_some_and(|key| key.is_empty())
        || (is_nested && is_deletion && bytes("range_end").is_some_and(|end| end == "\0"))
        || values.any(|value| value.as_message().is_some_and(|it| depends_on_namespace(it, true)))
}
