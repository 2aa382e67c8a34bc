//! Executes random requests on the cluster, and writes them as the entries of etcd's log.

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use detcd_api::raftpb::{ConfChangeType, Entry, EntryType};
use prost::Message;
use prost_reflect::{DynamicMessage, Value};
use serde_json::json;

use super::Takeover;
use super::calls::{PATIENCE, accepted};
use super::etcd_log::{change, entry};
use super::missing_entry::MissingEntry;
use crate::run::operator::mistakes::{Checked, Trouble};
use crate::workload::{Connection, Protocol};
use jepsen_like::calls::methods::{self, POOL};
use jepsen_like::calls::{self, Log};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

const METHODS: [&str; 20] = [
    "Put",
    "Put",
    "Put",
    "Txn",
    "Txn",
    "DeleteRange",
    "Range",
    "Compact",
    "LeaseGrant",
    "LeaseGrant",
    "LeaseRevoke",
    "UserAdd",
    "UserDelete",
    "UserChangePassword",
    "UserGrantRole",
    "UserRevokeRole",
    "RoleAdd",
    "RoleDelete",
    "RoleGrantPermission",
    "RoleRevokePermission",
];
/// etcd chooses the ids of leases and hashes passwords before it proposes a request. No lease may expire meanwhile.
const FIXED_TTL: i64 = 3_600;
const FIXED_HASH: &str = "aGFzaA==";
/// A learner that never starts.
const LEARNER: u64 = 7;

/// The entries, and the state and keys before each entry and after the last one.
pub(super) struct Tail {
    pub(super) entries: Vec<Entry>,
    pub(super) states: Vec<String>,
    pub(super) keys: Vec<RangeResponse>,
    /// The live cluster did not run the entries before this index, so only the state after all of them is known.
    pub(super) settled: usize,
    pub(super) missing: Option<MissingEntry>,
}

impl Tail {
    /// The least number of committed entries. etcd proposes a membership change only after it has applied the one before.
    pub(super) fn surely_committed(&self) -> usize {
        let is_change = |entry: &Entry| entry.r#type() == EntryType::EntryConfChange;
        let last = self.entries.iter().rposition(is_change).unwrap_or(0);
        self.entries[..last]
            .iter()
            .rposition(is_change)
            .map_or(0, |before| before + 1)
            .max(self.settled)
    }
}

pub(super) fn alarm(action: AlarmAction) -> AlarmRequest {
    AlarmRequest { action: action.into(), member_id: LEARNER, alarm: AlarmType::Nospace.into() }
}

impl Takeover {
    /// Adds the kinds of state that etcd's database can hold.
    pub(super) async fn furnish(&mut self, member: usize) -> Checked {
        let connection = Connection::new(self.channel(member).await?, Protocol::default());
        for _ in 0..*self.dice.pick(&[0, 30]) {
            self.execute(&connection).await?;
        }
        let mut maintenance = self.connect(member).await?.maintenance();
        if self.dice.percent(25) {
            accepted("an alarm", maintenance.alarm(alarm(AlarmAction::Activate))).await?;
        }
        Ok(())
    }

    pub(super) async fn draw_tail(&mut self, member: usize, is_live: bool) -> Checked<Tail> {
        let channel = self.channel(member).await?;
        let connection = Connection::new(channel, Protocol::default());
        let mut tail = self.empty_tail(member).await?;
        if is_live && self.dice.percent(40) && !tail.states[0].contains(", alarm") {
            tail = self.begin_with_missing_entry(member, &connection).await?;
        }
        // These entries would fail under NOSPACE, or if users already exist.
        if self.dice.percent(40)
            && !tail.states[0].contains(", user")
            && !tail.states[0].contains(", alarm")
        {
            self.add_requests_of_users(member, &mut tail).await?;
        }
        let mut changes = [
            ConfChangeType::ConfChangeAddLearnerNode,
            ConfChangeType::ConfChangeUpdateNode,
            ConfChangeType::ConfChangeRemoveNode,
        ]
        .into_iter();
        for _ in 0..self.dice.below(40) {
            let entry = match !is_live && self.dice.percent(5) {
                true => changes.next().map(change_learner),
                false => self.execute(&connection).await?,
            };
            if let Some(entry) = entry {
                tail.entries.push(entry);
                tail.states.push(self.state(member).await?);
                tail.keys.push(self.all_keys(member).await?);
            }
        }
        Ok(tail)
    }

    pub(super) async fn empty_tail(&self, member: usize) -> Checked<Tail> {
        let (states, keys) = (vec![self.state(member).await?], vec![self.all_keys(member).await?]);
        Ok(Tail { entries: Vec::new(), states, keys, settled: 0, missing: None })
    }

    /// Adds entries that enable authentication, put keys as several users, and disable it again. etcd checks
    /// permissions when it applies an entry, so its log also holds refused requests. Only root's put has an effect.
    async fn add_requests_of_users(&self, member: usize, tail: &mut Tail) -> Checked {
        let (root, newest) = ("root", u64::from(u32::MAX));
        let by = |username: &str, auth_revision| InternalRaftRequest {
            header: Some(RequestHeader {
                username: username.into(),
                auth_revision,
                ..Default::default()
            }),
            ..Default::default()
        };
        let put = |key: &'static str, request| InternalRaftRequest {
            put: Some(PutRequest::new(key, "")),
            ..request
        };
        let user = AuthUserAddRequest {
            hashed_password: FIXED_HASH.into(),
            ..AuthUserAddRequest::new(root, "")
        };
        let grant = AuthUserGrantRoleRequest { user: root.into(), role: root.into() };
        let requests = [
            InternalRaftRequest { auth_user_add: Some(user), ..by("", 0) },
            InternalRaftRequest { auth_user_grant_role: Some(grant), ..by("", 0) },
            InternalRaftRequest { auth_enable: Some(AuthEnableRequest {}), ..by("", 0) },
            put("by nobody", by("", 0)),
            put("by a stranger", by("stranger", newest)),
            put("with an old token", by(root, 1)),
            put("by root", by(root, newest)),
            InternalRaftRequest { auth_disable: Some(AuthDisableRequest {}), ..by(root, newest) },
            InternalRaftRequest {
                auth_user_delete: Some(AuthUserDeleteRequest { name: root.into() }),
                ..by("", 0)
            },
        ];
        accepted("a put", self.connect(member).await?.kv().put(PutRequest::new("by root", "")))
            .await?;
        let (state, keys) = (self.state(member).await?, self.all_keys(member).await?);
        for request in requests {
            tail.entries.push(entry(&request));
            tail.states.push(state.clone());
            tail.keys.push(keys.clone());
        }
        tail.settled = tail.entries.len();
        Ok(())
    }

    /// Returns `None` if the cluster refuses the request.
    pub(super) async fn execute(&mut self, connection: &Connection) -> Checked<Option<Entry>> {
        let method = methods::named(self.dice.pick::<&str>(&METHODS));
        let mut request = self.log.look(|store| calls::draw_request(method, store, &mut self.dice));
        let id = self.dice.between(1..=2).cast_signed();
        let fixed = [
            ("ID", Value::I64(id)),
            ("TTL", Value::I64(FIXED_TTL)),
            ("password", Value::String(String::new())),
            ("hashedPassword", Value::String(FIXED_HASH.to_owned())),
        ];
        for (name, value) in fixed {
            // Most requests lack the field.
            let _ = request.try_set_field_by_name(name, value);
        }
        let calling = calls::call(connection.clone(), method, None, request.encode_to_vec().into());
        if !matches!(SimRuntime::timeout(PATIENCE, calling).await, Ok(Ok(_))) {
            return Ok(None);
        }
        let kind = POOL
            .get_message_by_name("etcdserverpb.InternalRaftRequest")
            .expect("the API has this type");
        let field = kind.fields().find(|field| field.kind().as_message() == Some(&method.input()));
        let mut logged = DynamicMessage::new(kind);
        logged.set_field(&field.expect("etcd logs this request"), Value::Message(request));
        Ok(Some(Entry { data: logged.encode_to_vec().into(), ..Default::default() }))
    }

    pub(super) async fn all_keys(&self, member: usize) -> Checked<RangeResponse> {
        accepted("a read", self.connect(member).await?.kv().range(RangeRequest::all())).await
    }

    /// Describes the keys, leases, compaction, alarms, users and roles.
    pub(super) async fn state(&self, member: usize) -> Checked<String> {
        let client = self.connect(member).await?;
        let keys = accepted("a read", client.kv().range(RangeRequest::all())).await?;
        let leases =
            accepted("the leases", client.lease().lease_leases(LeaseLeasesRequest {})).await?;
        let mut leases: Vec<i64> = leases.leases.iter().map(|lease| lease.id).collect();
        leases.sort_unstable();
        let keys = keys.kvs.iter().map(|kv| (&kv.key, crc32c::crc32c(&kv.encode_to_vec())));
        let mut state = format!("keys {:?}, leases {leases:?}", keys.collect::<Vec<_>>());
        if !self.compacts_itself {
            let view = self.members.cluster.look(member, 0).ok_or(Trouble::Unsuitable)?;
            state += &format!(", compacted {}", view.compact_revision.max(0));
        }
        let mut maintenance = client.maintenance();
        let alarms = accepted("the alarms", maintenance.alarm(AlarmRequest::default())).await?;
        alarms.alarms.iter().for_each(|alarm| state += &format!(", alarm {alarm:?}"));
        let mut auth = client.auth();
        for name in accepted("the users", auth.user_list(AuthUserListRequest {})).await?.users {
            let user = accepted("a user", auth.user_get(AuthUserGetRequest { name: name.clone() }))
                .await?;
            state += &format!(", user {name:?} {:?}", user.roles);
        }
        for role in accepted("the roles", auth.role_list(AuthRoleListRequest {})).await?.roles {
            let found =
                accepted("a role", auth.role_get(AuthRoleGetRequest { role: role.clone() }))
                    .await?;
            state += &format!(", role {role:?} {:?}", found.perm);
        }
        Ok(state)
    }
}

fn change_learner(kind: ConfChangeType) -> Entry {
    let url = format!("http://10.0.9.{}:2380", kind as i32 + 1);
    change(kind, LEARNER, &json!({ "id": LEARNER, "peerURLs": [url], "isLearner": true }))
}
