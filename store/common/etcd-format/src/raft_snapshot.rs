//! Reads etcd's files `snap/<term>-<index>.snap`.
//!
//! Such a file has Raft's voters and learners at its index, and the v2 store. Up to 3.5, etcd takes its members from
//! the v2 store and not from its database.

use std::collections::BTreeMap;

use detcd_api::{raftpb, snappb};
use prost::Message;
use serde::Deserialize;

use super::FileMember;
use super::log::Voting;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftSnapshot {
    pub voting: Voting,
    /// Empty if the file has no v2 store.
    pub members: Vec<FileMember>,
    pub removed: Vec<u64>,
}

pub fn file_name(term: u64, index: u64) -> String {
    format!("{term:016x}-{index:016x}.snap")
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Node<C> {
    value: String,
    children: Option<C>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Root {
    #[serde(rename = "0")]
    cluster: Node<Cluster>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Cluster {
    members: Node<BTreeMap<String, Node<Member>>>,
    removed_members: Node<BTreeMap<String, serde::de::IgnoredAny>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Member {
    #[serde(rename = "raftAttributes")]
    raft_attributes: Node<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
struct Store {
    #[serde(rename = "Root")]
    root: Node<Root>,
}

impl RaftSnapshot {
    /// `None` if the file is damaged. etcd then uses an older one.
    pub fn decode(file: &[u8]) -> Option<Self> {
        let frame = snappb::Snapshot::decode(file).ok()?;
        if crc32c::crc32c(&frame.data) != frame.crc {
            return None;
        }
        let snapshot = raftpb::Snapshot::decode(frame.data).ok()?;
        let voting = snapshot.metadata?.conf_state?.into();
        let (members, removed) = v2_members(&snapshot.data).unwrap_or_default();
        Some(Self { voting, members, removed })
    }
}

fn v2_members(json: &[u8]) -> Option<(Vec<FileMember>, Vec<u64>)> {
    let cluster = serde_json::from_slice::<Store>(json).ok()?.root.children?.cluster.children?;
    let id = |text: &str| u64::from_str_radix(text, 16).ok();
    let members = cluster.members.children?.into_iter().map(|(name, node)| {
        let member = serde_json::from_str(&node.children?.raft_attributes.value).ok()?;
        Some(FileMember { id: id(&name)?, ..member })
    });
    let removed = cluster.removed_members.children.unwrap_or_default();
    let removed = removed.keys().map(|name| id(name)).collect::<Option<_>>()?;
    Some((members.collect::<Option<_>>()?, removed))
}
