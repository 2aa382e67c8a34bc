//! Encodes the metadata buckets of an etcd database file: all buckets except `key`, which holds the rows.

use detcd_api::{authpb, etcdserverpb as rpc, leasepb};
use detcd_convert::messages;
use detcd_machine::{Alarm, AlarmKind, Auth, Machine};
use prost::Message;
use serde::{Deserialize, Serialize};

/// The keys and values of a bucket, sorted by key.
pub type Entries = Vec<(Vec<u8>, Vec<u8>)>;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct FileMember {
    pub id: u64,
    #[serde(rename = "peerURLs", deserialize_with = "or_default")]
    pub peer_urls: Vec<String>,
    #[serde(rename = "isLearner", skip_serializing_if = "std::ops::Not::not")]
    pub is_learner: bool,
    /// The member's name; empty until the member has started.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(rename = "clientURLs", skip_serializing_if = "Vec::is_empty")]
    pub client_urls: Vec<String>,
}

/// Reads `null` as an empty list, because Go writes empty lists that way.
fn or_default<'de, D: serde::Deserializer<'de>>(urls: D) -> Result<Vec<String>, D::Error> {
    Ok(Option::deserialize(urls)?.unwrap_or_default())
}

/// The Raft state that a database file needs in addition to the state machine's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileState {
    pub index: u64,
    pub term: u64,
    pub members: Vec<FileMember>,
}

/// The buckets whose names sort before `key`.
pub fn before_rows(machine: &Machine) -> Vec<(&'static str, Entries)> {
    let auth = machine.auth();
    vec![
        ("alarm", alarms(machine)),
        ("auth", auth_state(auth)),
        ("authRoles", roles(auth)),
        ("authUsers", users(auth)),
        // Left empty: the member that starts from the file determines the cluster version.
        ("cluster", Vec::new()),
    ]
}

/// The buckets whose names sort after `key`.
pub fn behind_rows(machine: &Machine, state: &FileState) -> Vec<(&'static str, Entries)> {
    let members = state.members.iter().map(|member| {
        let value = serde_json::to_vec(member).expect("a member always serializes");
        (format!("{:x}", member.id).into_bytes(), value)
    });
    let mut members: Entries = members.collect();
    members.sort();
    vec![
        ("lease", leases(machine)),
        ("members", members),
        ("members_removed", Vec::new()),
        ("meta", meta(machine, state)),
    ]
}

#[derive(Serialize)]
struct ConfState {
    voters: Vec<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    learners: Vec<u64>,
    auto_leave: bool,
}

fn meta(machine: &Machine, state: &FileState) -> Entries {
    let ids = |is_learner: bool| {
        let members = state.members.iter().filter(move |member| member.is_learner == is_learner);
        members.map(|member| member.id).collect()
    };
    let conf_state = ConfState { voters: ids(false), learners: ids(true), auto_leave: false };
    let conf_state = serde_json::to_vec(&conf_state).expect("a ConfState always serializes");
    let mut entries: Entries = vec![
        (b"confState".to_vec(), conf_state),
        (b"consistent_index".to_vec(), state.index.to_be_bytes().to_vec()),
    ];
    // While a compaction is unfinished, the file contains only `scheduledCompactRev`, so a member that starts from the
    // file repeats the compaction.
    if machine.compact_revision() > 0 {
        let mut revision = Vec::new();
        let place = detcd_machine::Revision { main: machine.compact_revision(), sub: 0 };
        super::RowKey { revision: place, is_tombstone: false }.encode(&mut revision);
        if !machine.compaction_pending() {
            entries.push((b"finishedCompactRev".to_vec(), revision.clone()));
        }
        entries.push((b"scheduledCompactRev".to_vec(), revision));
    }
    let version = detcd_config::version::storage(machine.cluster_version());
    entries.push((b"storageVersion".to_vec(), version.into_bytes()));
    entries.push((b"term".to_vec(), state.term.to_be_bytes().to_vec()));
    entries
}

fn leases(machine: &Machine) -> Entries {
    let leases = machine.leases().iter().map(|(id, lease)| {
        let message = leasepb::Lease { id, ttl: lease.ttl, remaining_ttl: lease.remaining_ttl };
        (id.to_be_bytes().to_vec(), message.encode_to_vec())
    });
    let mut leases: Entries = leases.collect();
    // Buckets are sorted by key bytes, which puts negative lease ids last.
    leases.sort();
    leases
}

fn alarms(machine: &Machine) -> Entries {
    let mut alarms: Entries =
        machine.alarms().map(|alarm| (alarm_key(alarm), Vec::new())).collect();
    // A bucket must be sorted by key bytes. The keys contain varints, whose byte order differs from numeric order.
    alarms.sort();
    alarms
}

fn alarm_key(alarm: Alarm) -> Vec<u8> {
    let kind = match alarm.kind {
        AlarmKind::NoSpace => rpc::AlarmType::Nospace,
        AlarmKind::Corrupt => rpc::AlarmType::Corrupt,
    };
    rpc::AlarmMember { member_id: alarm.member, alarm: kind.into() }.encode_to_vec()
}

fn auth_state(auth: &Auth) -> Entries {
    vec![
        (b"authEnabled".to_vec(), vec![u8::from(auth.is_enabled())]),
        (b"authRevision".to_vec(), auth.revision().to_be_bytes().to_vec()),
    ]
}

fn roles(auth: &Auth) -> Entries {
    let roles = auth.roles().iter().map(|(name, role)| {
        let permissions = role.permissions.iter().map(messages::permission).collect();
        let message =
            authpb::Role { name: name.clone().into_bytes().into(), key_permission: permissions };
        (name.clone().into_bytes(), message.encode_to_vec())
    });
    roles.collect()
}

fn users(auth: &Auth) -> Entries {
    let users = auth.users().iter().map(|(name, user)| {
        let message = authpb::User {
            name: name.clone().into_bytes().into(),
            password: user.password.clone(),
            roles: user.roles.clone(),
            options: Some(authpb::UserAddOptions { no_password: user.no_password }),
        };
        (name.clone().into_bytes(), message.encode_to_vec())
    });
    users.collect()
}
