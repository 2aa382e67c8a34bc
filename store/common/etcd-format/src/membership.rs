//! Reads the applied index, the members and the cluster version from an etcd database. They are needed to take over an
//! etcd data directory. A snapshot restore does not need them, because it creates a new cluster.

use std::collections::BTreeSet;

use detcd_machine::Version;
use serde::Deserialize;

use super::import::{ImportError, SnapshotContent, broken};
use super::log::Voting;
use super::metadata::FileMember;

/// The cluster membership stored in an etcd database, as of its last applied entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FileMembership {
    /// The index of the last applied entry; 0 if there was none.
    pub applied: u64,
    /// The term of the last applied entry. Files of etcd 3.4 do not contain it.
    pub term: Option<u64>,
    pub members: Vec<FileMember>,
    pub removed: Vec<u64>,
    pub cluster_version: Option<Version>,
    /// The target of a downgrade in progress.
    pub downgrade: Option<Version>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Downgrade {
    #[serde(rename = "target-version")]
    target: String,
    enabled: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ConfState {
    voters: Option<BTreeSet<u64>>,
    learners: Option<BTreeSet<u64>>,
}

impl SnapshotContent<'_> {
    /// Raft's voters and learners when etcd last applied a membership change. Files of etcd 3.4 do not contain them.
    pub fn conf_state(&self) -> Result<Option<Voting>, ImportError> {
        let Some(value) = self.get("meta", b"confState")? else { return Ok(None) };
        let ConfState { voters, learners } = json("meta", &value)?;
        Ok(voters.map(|voters| Voting { voters, learners: learners.unwrap_or_default() }))
    }

    pub fn membership(&self) -> Result<FileMembership, ImportError> {
        let mut members = Vec::new();
        self.each("members", |_, value| {
            members.push(json::<FileMember>("members", value)?);
            Ok(())
        })?;
        let mut removed = Vec::new();
        self.each("members_removed", |key, _| {
            let id = std::str::from_utf8(key).ok().and_then(|id| u64::from_str_radix(id, 16).ok());
            removed.push(id.ok_or_else(|| broken("members_removed", "not an id"))?);
            Ok(())
        })?;
        let downgrade = self.get("cluster", b"downgrade")?;
        let downgrade = downgrade.map(|value| json::<Downgrade>("cluster", &value)).transpose()?;
        let downgrade = downgrade.filter(|downgrade| downgrade.enabled);
        let version = self.get("cluster", b"clusterVersion")?;
        let version = version.map(|value| String::from_utf8_lossy(&value).into_owned());
        Ok(FileMembership {
            applied: self.number(b"consistent_index")?.unwrap_or(0),
            term: self.number(b"term")?,
            members,
            removed,
            cluster_version: version.as_deref().map(parse_version).transpose()?,
            downgrade: downgrade.map(|downgrade| parse_version(&downgrade.target)).transpose()?,
        })
    }

    fn number(&self, name: &[u8]) -> Result<Option<u64>, ImportError> {
        let Some(value) = self.get("meta", name)? else { return Ok(None) };
        let bytes = value.as_slice().try_into().map_err(|_| broken("meta", "not a number"))?;
        Ok(Some(u64::from_be_bytes(bytes)))
    }
}

fn json<'a, T: Deserialize<'a>>(bucket: &'static str, value: &'a [u8]) -> Result<T, ImportError> {
    serde_json::from_slice(value).map_err(|error| broken(bucket, error))
}

fn parse_version(text: &str) -> Result<Version, ImportError> {
    text.parse().map_err(|error| broken("cluster", error))
}
