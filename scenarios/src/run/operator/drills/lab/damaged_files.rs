//! Fills a member with every kind of state, and then restarts it on edited copies of its files.
//!
//! Flipped bits and lost sectors fail a checksum. The changes here keep the checksums valid, as a bug or a foreign
//! tool would, so they reach the checks behind the checksums.

use detcd_api::authpb::Permission;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::downgrade_request::DowngradeAction;
use detcd_api::etcdserverpb::*;
use detcd_node::storage::STATE_FILE;
use openraft_rt::AsyncRuntime;
use sim::{ClusterConfig, SimRuntime};

use super::tables::Tables;
use super::{Lab, compact, put, settings};
use crate::dice::Dice;
use crate::run::operator::drills::login::Login;
use crate::run::operator::drills::requests::{succeed, versions};
use crate::run::operator::mistakes::{Checked, Files, Trouble, files_of, require, write_all};

/// The revisions of the prepared rows. The key `a` was created before the compaction, and `b` was created twice.
pub(super) const OLDEST_OF_A: i64 = 3;
pub(super) const NEXT_OF_A: i64 = 4;
pub(super) const FIRST_OF_B: i64 = 5;
pub(super) const TOMBSTONE_OF_B: i64 = 6;
pub(super) const REBIRTH_OF_B: i64 = 7;
pub(super) const LEASED: i64 = 8;

/// The answer of `Hash` for the prepared state. Operators compare this hash between members of different releases.
const HASH: u32 = 316_601_739;

pub(super) fn small_segments(_: &mut Dice) -> ClusterConfig {
    settings(1, |config| config.wal_segment_bytes = 1 << 10)
}

impl Lab {
    /// Stops the only member, and returns its files.
    pub(super) async fn prepare_files(&self) -> Checked<Files> {
        let client = self.ready().await?;
        let anyone = Login { channel: self.channel(1).await?, token: String::new() };
        put(&client, "a", 1).await?;
        compact(&client, put(&client, "a", 2).await?).await?;
        put(&client, "a", 3).await?;
        put(&client, "b", 1).await?;
        anyone.change("DeleteRange", DeleteRangeRequest::key("b")).await?;
        put(&client, "b", 2).await?;
        anyone.change("LeaseGrant", LeaseGrantRequest { id: 7, ttl: 3_600 }).await?;
        anyone.change("Put", PutRequest { lease: 7, ..PutRequest::new("c", "") }).await?;
        let (name, role) = (|| "a user with a long name".to_owned(), || "role".to_owned());
        let user = AuthUserAddRequest::new(&name(), "");
        let hashed_password = "aGFzaCBvZiBhIHBhc3N3b3Jk".to_owned();
        anyone.change("UserAdd", AuthUserAddRequest { hashed_password, ..user }).await?;
        anyone.change("RoleAdd", AuthRoleAddRequest { name: role() }).await?;
        let perm = Some(Permission { perm_type: 2, key: "a".into(), range_end: "c".into() });
        let grant = AuthRoleGrantPermissionRequest { name: role(), perm };
        anyone.change("RoleGrantPermission", grant).await?;
        let grant = AuthUserGrantRoleRequest { user: name(), role: role() };
        anyone.change("UserGrantRole", grant).await?;
        let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Nospace.into());
        anyone.change("Alarm", AlarmRequest { action, member_id: 5, alarm }).await?;
        // The leader sets the first cluster version.
        SimRuntime::sleep(self.plan.election_timeout).await;
        let (action, version) = (DowngradeAction::Enable.into(), versions().1);
        anyone.change("Downgrade", DowngradeRequest { action, version }).await?;
        self.check_hash("the prepared state").await?;
        self.shut_down(1).await?;
        Ok(self.files(1))
    }

    async fn check_hash(&self, case: &str) -> Checked {
        let mut maintenance = self.connect(1).await?.maintenance();
        let hash = succeed("a hash", maintenance.hash(HashRequest {})).await?.hash;
        require(hash == HASH, || format!("{case} has the hash {hash} instead of {HASH}"))
    }

    pub(super) fn files(&self, member: usize) -> Files {
        files_of(self.members.host(member).disk())
    }

    pub(super) fn start_on(&self, member: usize, files: &Files) {
        self.members.cluster.lose_disk(member);
        write_all(&self.members.host(member).disk().mount(), files).expect("the disk has no fault");
        self.members.cluster.restart(member);
    }

    /// Requires that the member serves the prepared state from these files.
    pub(super) async fn accepts(&self, case: &str, files: &Files) -> Checked {
        self.start_on(1, files);
        self.await_service(1).await?;
        self.check_hash(case).await
    }
}

/// Converts the database to data format 1. A member that starts [with these tables](with_tables) converts them back.
pub(super) async fn tables_of(files: &Files) -> Checked<Tables> {
    let file = &super::components::in_format_1(files).await?[STATE_FILE];
    Tables::read(file).map_err(|it| Trouble::Violation(format!("{STATE_FILE}: {it}")))
}

pub(super) fn with_tables(files: &Files, tables: &Tables) -> Files {
    let mut files = files.clone();
    files.insert(STATE_FILE.to_owned(), tables.write().expect("the disk has no fault"));
    files
}
