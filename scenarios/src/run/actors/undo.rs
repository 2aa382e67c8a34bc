//! Undoes the changes below a prefix from the run's backups, sometimes while a client changes one of those keys.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::etcdserverpb::{PutRequest, RangeRequest};
use detcd_backup_policy::changes::{Moment, Remedy, Replay, Undo};
use jepsen_like::calls::Log;
use jepsen_like::model::{Span, Store};
use jepsen_like::workload::is_beyond_limit;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use crate::dice::Dice;
use crate::run::DETAILS;
use crate::run::checks::change_site::SimulatedSite;
use crate::run::model_log::ModelLog;
use crate::run::operator::mistakes::{Checked, Trouble, require};

const PATIENCE: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);
/// The time in which a fast cluster sends an event.
const DELIVERY: Duration = Duration::from_millis(200);

/// The value and the lease of each key.
type Content = BTreeMap<Vec<u8>, (Vec<u8>, i64)>;

/// Needs a healed cluster without other clients.
pub(crate) async fn run(site: SimulatedSite, log: ModelLog, mut dice: Dice) -> Checked {
    let (catalog, patience) = (site.catalog(), PATIENCE + 10 * site.client.slack());
    let revisions = Vec::from_iter(catalog.revisions().into_iter().flatten());
    let revision = *revisions.get(dice.index(revisions.len())).ok_or(Trouble::Unsuitable)?;
    let route = catalog.route(Moment::Revision(revision)).map_err(Trouble::Violation)?;
    let leader = site.members.leader().ok_or(Trouble::Unsuitable)?;
    let (stored, client) =
        (site.stored(&route), site.api(leader).await.map_err(Trouble::Violation)?);
    let replay = Replay { route: &route, snapshot: &stored.snapshot, read: &|it| stored.read(it) };
    let (prefix, end): (&[u8], &[u8]) = *dice.pick(&[(&b"a"[..], &b"b"[..]), (b"k", b"l")]);
    let keys = (prefix, RangeRequest::between(prefix, end));
    let plan = async || {
        let planned = Undo::plan::<SimRuntime>(&replay, &client, keys.clone(), patience).await;
        planned.map_err(Trouble::Violation)
    };
    let present = || log.look(|store| content(store, i64::MAX));

    let undo = plan().await?;
    let last = undo.remedies().filter(|it| it.0 != Remedy::Skip).last().map(|it| it.1.to_vec());
    if let Some(key) = last.filter(|_| dice.percent(60)) {
        let put = client.kv().put(PutRequest::new(key.clone(), "late")).await;
        put.map_err(|_| Trouble::Unsuitable)?;
        let applied = undo.apply::<SimRuntime>(&replay, &client, patience).await;
        let is_kept = present().get(&key).is_some_and(|it| it.0 == b"late");
        require(applied.is_err() && is_kept, || {
            "an undo overwrites a change that it has not shown".to_owned()
        })?;
    }

    let expected = log.look(|store| {
        let (then, mut expected) = (content(store, revision), content(store, i64::MAX));
        expected.retain(|key, _| !key.starts_with(prefix) || then.contains_key(key));
        expected.extend(then.into_iter().filter(|(key, (_, lease))| {
            key.starts_with(prefix) && (*lease == 0 || store.tables.leases.contains_key(lease))
        }));
        expected
    });
    let applied = plan().await?.apply::<SimRuntime>(&replay, &client, patience).await;
    applied.map_err(|error| match is_beyond_limit(&error) {
        true => Trouble::Unsuitable,
        false => Trouble::Violation(error),
    })?;
    let (found, left) = (present(), plan().await?.count());
    require(found == expected && left == 0, || {
        format!(
            "an undo leaves wrong keys{DETAILS}since revision {revision}: {found:?} instead of {expected:?}"
        )
    })
}

/// Kills all members shortly after a write. The job must store the changes that it has received.
pub(crate) async fn lose_cluster(site: SimulatedSite) -> Checked {
    let leader = site.members.leader().ok_or(Trouble::Unsuitable)?;
    let client = site.api(leader).await.map_err(|_| Trouble::Unsuitable)?;
    let put = async || {
        let response = client.kv().put(PutRequest::new("last", "")).await;
        Ok(response
            .map_err(|_| Trouble::Unsuitable)?
            .into_inner()
            .header
            .unwrap_or_default()
            .revision)
    };
    let is_stored = async |revision| {
        let waiting = async {
            while site.catalog().route(Moment::Revision(revision)).is_err() {
                SimRuntime::sleep(POLL).await;
            }
        };
        SimRuntime::timeout(PATIENCE, waiting).await.is_ok()
    };
    let _job = SimRuntime::spawn(site.job());
    // The first write may be stored by a snapshot, and the second shows that the job watches.
    for _ in 0..2 {
        require(is_stored(put().await?).await, || {
            "the job does not store a change of a healed cluster".to_owned()
        })?;
    }
    let revision = put().await?;
    SimRuntime::sleep(DELIVERY).await;
    site.members.all().for_each(|member| site.members.cluster.kill(member));
    require(is_stored(revision).await, || {
        "a change that the job has received is lost with the cluster".to_owned()
    })
}

fn content(store: &Store, revision: i64) -> Content {
    let kvs = store.keys.span_at(&Span::everything(), revision);
    kvs.map(|it| (it.key.as_bytes().to_vec(), (it.value.as_bytes().to_vec(), it.lease))).collect()
}
