//! The drill that rescues the data of a killed member, as `detcdutl snapshot export` does.

use std::sync::Arc;

use detcd_api::etcdserverpb::PutRequest;
use detcd_node::export::export;
use detcd_node::runtime::Disk;
use sim::SimRuntime;
use sim::disk::SimDisk;

use super::requests::{accepted, answer};
use super::{Instructor, PATIENCE, within};
use crate::run::operator::mistakes::{Checked, Trouble, files_of, require, write_all};
use crate::workload::read_snapshot;

const FILE: &str = "exported";

impl Instructor {
    /// The snapshot must contain every acknowledged write, including those that are not in the database yet.
    pub(super) async fn export(&mut self) -> Checked {
        let member = self.any_member();
        self.await_service(member).await?;
        let mut kv = self.connect(member).await?.kv();
        for number in 0..self.dice.below(4) {
            accepted(
                "a put",
                answer(kv.put(PutRequest::new(format!("export/{number}"), ""))).await,
            )?;
        }
        let view = self.members.cluster.look(member, usize::MAX);
        let view = view.filter(|view| view.leases == 0).ok_or(Trouble::Unsuitable)?;
        // A follower may apply an entry before its own log has it.
        self.await_durable(member, view.raft.applied).await?;
        self.members.cluster.kill(member);

        let world = &self.members.world;
        let copy = SimDisk::new("copy", world.streams(), world.trace().clone());
        let files = files_of(self.members.host(member).disk());
        write_all(&copy.mount(), &files).expect("the disk has no fault");
        let target = copy.mount().open(FILE, true).expect("the disk has no fault");
        let exported = export::<SimRuntime>(Arc::new(copy.mount()), target).await;
        exported.map_err(|error| Trouble::Violation(format!("the export fails: {error}")))?;
        let read = read_snapshot(&copy.current_bytes(FILE).unwrap_or_default());
        let (revision, kvs) =
            read.map_err(|error| Trouble::Violation(format!("the export is invalid: {error}")))?;
        let exported = kvs.iter().map(|kv| (kv.key.as_bytes(), kv.mod_revision));
        let is_same = exported.eq(view.keys.iter().map(|live| (&live.key[..], live.mod_revision)));
        require(revision == view.revision && is_same, || {
            format!(
                "the export at revision {revision} differs from the member at {}",
                view.revision
            )
        })
    }

    async fn await_durable(&self, member: usize, index: Option<u64>) -> Checked {
        let cluster = &self.members.cluster;
        let is_durable =
            within(PATIENCE, || cluster.look(member, 0).is_some_and(|it| it.durable >= index))
                .await;
        require(is_durable, || format!("member {member} does not sync its log"))
    }
}
