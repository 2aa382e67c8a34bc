//! Undoes the changes below a prefix, sometimes while a client changes one of its keys.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::{PutRequest, RangeRequest};
use detcd_backup_policy::changes::{Moment, Remedy, Replay, Undo};
use sim::SimRuntime;

use super::past::State;
use super::{Trial, now};
use crate::run::operator::drills::PATIENCE;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, Trouble, require};

const PREFIX: &[u8] = b"a/";

/// The value and the lease of each key.
fn content(state: &State) -> BTreeMap<Vec<u8>, (Vec<u8>, i64)> {
    state
        .keys
        .iter()
        .map(|it| (it.key.as_bytes().to_vec(), (it.value.as_bytes().to_vec(), it.lease)))
        .collect()
}

impl Trial {
    pub(super) async fn undo(&mut self) -> Checked {
        let catalog = self.site.catalog();
        let revision =
            *self.lab.dice.pick(&Vec::from_iter(catalog.revisions().into_iter().flatten()));
        let route = catalog.route(Moment::Revision(revision)).map_err(Trouble::Violation)?;
        let (stored, client) = (self.site.stored(&route), self.client.clone());
        let replay =
            Replay { route: &route, snapshot: &stored.snapshot, read: &|it| stored.read(it) };
        let keys = (PREFIX, RangeRequest::between(PREFIX, "a0"));
        let plan = || Undo::plan::<SimRuntime>(&replay, &client, keys.clone(), PATIENCE);

        let undo = plan().await.map_err(Trouble::Violation)?;
        let last = undo.remedies().filter(|it| it.0 != Remedy::Skip).last().map(|it| it.1.to_vec());
        if let Some(key) = last.filter(|_| self.lab.dice.percent(60)) {
            succeed("a put", client.kv().put(PutRequest::new(key.clone(), "late"))).await?;
            let applied = undo.apply::<SimRuntime>(&replay, &client, PATIENCE).await;
            self.remember(now()).await?;
            let is_kept = content(self.past.present()).get(&key).is_some_and(|it| it.0 == b"late");
            require(applied.is_err() && is_kept, || {
                "an undo overwrites a change that it has not shown".to_owned()
            })?;
        }

        let (then, present) = (content(self.past.at(revision)?), self.past.present());
        let mut expected = content(present);
        expected.retain(|key, _| !key.starts_with(PREFIX) || then.contains_key(key));
        expected.extend(then.into_iter().filter(|(key, (_, lease))| {
            key.starts_with(PREFIX) && (*lease == 0 || present.leases.contains_key(lease))
        }));
        let undo = plan().await.map_err(Trouble::Violation)?;
        undo.apply::<SimRuntime>(&replay, &client, PATIENCE).await.map_err(Trouble::Violation)?;
        self.remember(now()).await?;
        let (found, left) =
            (content(self.past.present()), plan().await.map_err(Trouble::Violation)?.count());
        require(found == expected && left == 0, || {
            format!("an undo since revision {revision} leaves {found:?} instead of {expected:?}")
        })
    }
}
