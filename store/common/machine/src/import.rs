//! Builds the metadata of a store that is imported from another source, such as an etcd snapshot file.

use bytes::Bytes;

use crate::alarm::{Alarm, Alarms};
use crate::auth::{Role, User, encode_auth, encode_role, encode_user};
use crate::cluster::Version;
use crate::command::MemberAttributes;
use crate::encoding::{encode_digest, encode_member, encode_revision};
use crate::lease::{Lease, encode_lease};
use crate::outcome::MetaKey;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Import {
    pub revision: i64,
    /// The last compacted revision; `None` if nothing was compacted.
    pub compacted: Option<i64>,
    /// The initial value of the rolling digest of all applied commands. Any number will do, provided
    /// that different imported states get different numbers.
    pub digest: u64,
    /// Whether authentication is enabled, and the auth revision.
    pub auth: (bool, u64),
    pub users: Vec<(String, User)>,
    pub roles: Vec<(String, Role)>,
    pub alarms: Vec<Alarm>,
    /// The id, granted TTL and remaining TTL of each lease, with TTLs in seconds. A remaining TTL of 0 means the full
    /// TTL.
    pub leases: Vec<(i64, i64, i64)>,
    pub members: Vec<MemberAttributes>,
    /// The ids of removed members.
    pub removed: Vec<u64>,
    pub cluster_version: Option<Version>,
    /// The target of a downgrade in progress.
    pub downgrade: Option<Version>,
}

impl Import {
    /// Returns the metadata to store with the rows. A [`Restorer`](crate::Restorer) builds a machine from both.
    #[must_use]
    pub fn into_meta(self) -> Vec<(MetaKey, Bytes)> {
        let mut meta = vec![
            (MetaKey::Revision, encode_revision(self.revision)),
            (MetaKey::Digest, encode_digest(self.digest)),
            (MetaKey::Auth, encode_auth(self.auth.0, self.auth.1)),
        ];
        meta.extend(self.compacted.map(|revision| (MetaKey::Compacted, encode_revision(revision))));
        let users = self.users.into_iter();
        meta.extend(users.map(|(name, user)| (MetaKey::AuthUser(name), encode_user(&user))));
        let roles = self.roles.into_iter();
        meta.extend(roles.map(|(name, role)| (MetaKey::AuthRole(name), encode_role(&role))));
        let leases = self.leases.into_iter();
        meta.extend(leases.map(|(id, ttl, remaining_ttl)| {
            (MetaKey::Lease(id), encode_lease(&Lease::new(ttl, remaining_ttl)))
        }));
        let members = self.members.into_iter();
        meta.extend(members.map(|member| (MetaKey::Member(member.id), encode_member(&member))));
        let removed = self.removed.into_iter();
        meta.extend(removed.map(|id| (MetaKey::RemovedMember(id), Bytes::new())));
        let version = self.cluster_version.map(Version::encode);
        meta.extend(version.map(|version| (MetaKey::ClusterVersion, version)));
        let downgrade = self.downgrade.map(Version::encode);
        meta.extend(downgrade.map(|target| (MetaKey::Downgrade, target)));
        if !self.alarms.is_empty() {
            meta.push((MetaKey::Alarms, self.alarms.into_iter().collect::<Alarms>().encode()));
        }
        meta
    }
}
