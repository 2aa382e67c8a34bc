//! Methods of earlier releases that now belong to a part of the replica.

use bytes::Bytes;
use detcd_api::peer;
use detcd_auth::{Credential, LocalTokens, Tokens};
use detcd_lease::TimeToLive;
use detcd_machine::{Alarm, Auth, AuthRejection, ClusterCommand, Rejection, Requester, Version};
use detcd_membership::reconfigure::Change;
use detcd_raft::{LeaderContact, PeerMeters};
use detcd_runtime::Runtime;
use detcd_state::HashAnswer;
use detcd_storage as storage;
use detcd_tls::Dialer;

use crate::{
    Exclusion, InvalidToken, Member, MembershipError, MoveError, RangeError, Replica, SnapshotFile,
    Unavailable,
};

impl<R: Runtime> Replica<R> {
    #[deprecated(note = "use `auth().tokens()`")]
    pub fn tokens(&self) -> &Tokens<R> {
        self.auth().tokens()
    }

    #[deprecated(note = "use `auth().local_tokens()`")]
    pub fn local_tokens(&self) -> &LocalTokens<R> {
        self.auth().local_tokens()
    }

    #[deprecated(note = "use `auth().identify()`")]
    pub async fn identify(&self, credential: &Credential) -> Result<Requester, InvalidToken> {
        self.auth().identify(credential).await
    }

    #[deprecated(note = "use `auth().check_renewable()`")]
    pub fn check_renewable(&self, by: &Requester, lease: i64) -> Result<(), AuthRejection> {
        self.auth().check_renewable(by, lease)
    }

    #[deprecated(note = "use `auth().check_listable()`")]
    pub fn check_listable(&self, by: &Requester) -> Result<(), AuthRejection> {
        self.auth().check_listable(by)
    }

    #[deprecated(note = "use `auth().check_readable()`")]
    pub fn check_readable<'k>(
        &self,
        by: &Requester,
        keys: impl IntoIterator<Item = &'k Bytes>,
    ) -> Result<(), Rejection> {
        self.auth().check_readable(by, keys)
    }

    #[deprecated(note = "use `auth().with_auth()`")]
    pub fn with_auth<T>(&self, look: impl FnOnce(&Auth) -> T) -> T {
        self.auth().with_auth(look)
    }

    #[deprecated(note = "use `lease().renew_lease()`")]
    pub async fn renew_lease(&self, id: i64) -> Result<Option<i64>, Unavailable> {
        self.lease().renew_lease(id).await
    }

    #[deprecated(note = "use `lease().lease_time_to_live()`")]
    pub async fn lease_time_to_live(
        &self,
        id: i64,
        keys: bool,
    ) -> Result<Option<TimeToLive>, Unavailable> {
        self.lease().lease_time_to_live(id, keys).await
    }

    #[deprecated(note = "use `lease().leases()`")]
    pub fn leases(&self) -> Vec<i64> {
        self.lease().leases()
    }

    #[deprecated(note = "use `maintenance().hash_at()`")]
    pub async fn hash_at(&self, revision: i64) -> Result<HashAnswer, RangeError> {
        self.maintenance().hash_at(revision).await
    }

    #[deprecated(note = "use `maintenance().hash()`")]
    pub fn hash(&self) -> u32 {
        self.maintenance().hash()
    }

    #[deprecated(note = "use `maintenance().defragment()`")]
    pub async fn defragment(&self) -> Result<(), storage::Error> {
        self.maintenance().defragment().await
    }

    #[deprecated(note = "use `maintenance().alarms()`")]
    pub fn alarms(&self) -> Vec<Alarm> {
        self.maintenance().alarms()
    }

    #[deprecated(note = "use `maintenance().snapshot_file()`")]
    pub async fn snapshot_file(&self) -> Result<SnapshotFile<R>, Unavailable> {
        self.maintenance().snapshot_file().await
    }

    #[deprecated(note = "use `quota().has_room()`")]
    pub async fn has_room(&self, bytes: u64) -> bool {
        self.quota().has_room(bytes).await
    }

    #[deprecated(note = "use `cluster().members()`")]
    pub fn members(&self) -> Vec<Member> {
        self.cluster().members()
    }

    #[deprecated(note = "use `cluster().is_learner()`")]
    pub fn is_learner(&self) -> bool {
        self.cluster().is_learner()
    }

    #[deprecated(note = "use `cluster().is_founded()`")]
    pub fn is_founded(&self) -> bool {
        self.cluster().is_founded()
    }

    #[deprecated(note = "use `cluster().reconfigure()`")]
    pub async fn reconfigure(&self, change: Change) -> Result<Vec<Member>, MembershipError> {
        self.cluster().reconfigure(change).await
    }

    #[deprecated(note = "use `cluster().describe()`")]
    pub async fn describe(&self, request: peer::DescribeRequest) -> peer::DescribeReply {
        self.cluster().describe(request).await
    }

    #[deprecated(note = "use `cluster().is_published()`")]
    pub fn is_published(&self) -> bool {
        self.cluster().is_published()
    }

    #[deprecated(note = "use `cluster().publish()`")]
    pub async fn publish(&self) -> Result<(), Unavailable> {
        self.cluster().publish().await
    }

    #[deprecated(note = "use `versions().cluster_version()`")]
    pub fn cluster_version(&self) -> Option<Version> {
        self.versions().cluster_version()
    }

    #[deprecated(note = "use `versions().downgrade_target()`")]
    pub fn downgrade_target(&self) -> Option<Version> {
        self.versions().downgrade_target()
    }

    #[deprecated(note = "use `versions().validate_downgrade()`")]
    pub async fn validate_downgrade(&self, target: Version) -> Result<Version, RangeError> {
        self.versions().validate_downgrade(target).await
    }

    #[deprecated(note = "use `versions().change_downgrade()`")]
    pub async fn change_downgrade(
        &self,
        by: Requester,
        command: ClusterCommand,
    ) -> Result<Version, RangeError> {
        self.versions().change_downgrade(by, command).await
    }

    #[deprecated(note = "use `versions().keep_version()`")]
    pub async fn keep_version(&self, dialer: &Dialer) {
        self.versions().keep_version(dialer).await
    }

    #[deprecated(note = "use `leadership().leader_contact()`")]
    pub fn leader_contact(&self) -> &LeaderContact<R> {
        self.leadership().leader_contact()
    }

    #[deprecated(note = "use `leadership().leader()`")]
    pub fn leader(&self) -> Option<u64> {
        self.leadership().leader()
    }

    #[deprecated(note = "use `leadership().present_leader()`")]
    pub fn present_leader(&self) -> Option<u64> {
        self.leadership().present_leader()
    }

    #[deprecated(note = "use `leadership().has_contact()`")]
    pub fn has_contact(&self) -> bool {
        self.leadership().has_contact()
    }

    #[deprecated(note = "use `leadership().wait_until_leaderless()`")]
    pub async fn wait_until_leaderless(&self) {
        self.leadership().wait_until_leaderless().await
    }

    #[deprecated(note = "use `leadership().leader_changes()`")]
    pub fn leader_changes(&self) -> u64 {
        self.leadership().leader_changes()
    }

    #[deprecated(note = "use `leadership().count_leader_change()`")]
    pub fn count_leader_change(&self) {
        self.leadership().count_leader_change()
    }

    #[deprecated(note = "use `leadership().settled()`")]
    pub async fn settled(&self) {
        self.leadership().settled().await
    }

    #[deprecated(note = "use `leadership().move_leader()`")]
    pub async fn move_leader(&self, target: u64) -> Result<(), MoveError> {
        self.leadership().move_leader(target).await
    }

    #[deprecated(note = "use `peers().meters()`")]
    pub fn peer_meters(&self) -> &PeerMeters {
        self.inner.peers.meters()
    }

    #[deprecated(note = "use `peers().is_connected()`")]
    pub fn is_connected(&self, id: u64) -> bool {
        self.inner.peers.is_connected(id)
    }

    #[deprecated(note = "use `fencing().set_excluded()`")]
    pub fn set_quarantined(&self, is_quarantined: bool) {
        self.fencing().set_excluded(Exclusion::Quarantine, is_quarantined);
    }
}
