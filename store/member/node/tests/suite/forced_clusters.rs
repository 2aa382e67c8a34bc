//! Forces members to continue alone at random moments, while all clusters that result grow, crash and meet.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use detcd_api::etcdserverpb::{PutRequest, RangeRequest};
use detcd_node::config::ClusterState;

use crate::operator::*;

/// A cluster without a quorum gives no answer within this time.
const LIMIT_MS: u64 = 300;

#[derive(Default)]
struct Keys {
    /// Sent to this cluster, or to its predecessor before the split.
    possible: BTreeSet<Bytes>,
    /// Acknowledged by this cluster, or applied by its forced member.
    certain: BTreeSet<Bytes>,
}

struct Workload<'a> {
    op: &'a Operator,
    clusters: Vec<Keys>,
    /// Maps each member to the index of its cluster.
    cluster_of: BTreeMap<usize, usize>,
}

impl Workload<'_> {
    fn applied_keys(&self, member: usize) -> Option<BTreeSet<Bytes>> {
        Some(self.op.look(member, usize::MAX)?.keys.into_iter().map(|it| it.key).collect())
    }

    async fn write(&mut self, member: usize, key: Bytes) -> Option<()> {
        let keys = &mut self.clusters[self.cluster_of[&member]];
        keys.possible.insert(key.clone());
        let mut kv = self.op.try_api(member).await?.kv();
        timeout(LIMIT_MS, kv.put(PutRequest::new(key.clone(), ""))).await?.ok()?;
        keys.certain.insert(key).then_some(())
    }

    async fn force(&mut self, member: usize) -> Option<()> {
        let (cluster, certain) = (&self.op.cluster, self.applied_keys(member)?);
        // A kill may lose entries that are applied but not yet written.
        cluster.terminate(member);
        self.op.await_exit(member).await;
        if self.op.state(member).is_removed() {
            return None;
        }
        let possible = self.clusters[self.cluster_of[&member]].possible.clone();
        self.cluster_of.insert(member, self.clusters.len());
        self.clusters.push(Keys { possible, certain });
        for is_forced in [true, false] {
            cluster.kill(member);
            cluster.restart_founder_with(member, |it| {
                it.force_new_cluster = is_forced;
                if member > cluster.founders() {
                    it.initial_cluster_state = ClusterState::Existing;
                    it.initial_cluster =
                        format!("{}={}", it.name, it.initial_advertise_peer_urls[0]);
                }
            });
            while is_forced && below(3) == 0 {
                wait(below(40) as u64).await;
                cluster.power_loss(member);
                cluster.restart(member);
            }
            self.op.await_service(member).await;
        }
        Some(())
    }

    async fn grow(&mut self, member: usize) -> Option<()> {
        let api = self.op.try_api(member).await?;
        let newcomer = timeout(LIMIT_MS, self.op.start_newcomer(&api, below(4) == 0)).await??;
        if within(5 * LIMIT_MS, || self.op.has_started(newcomer)).await {
            self.cluster_of.insert(newcomer, self.cluster_of[&member]);
        } else {
            // The next addition changes its `--initial-cluster`, so it must not start later.
            self.op.retire(newcomer);
        }
        Some(())
    }

    async fn check(&self, member: usize) -> Option<()> {
        let Keys { possible, certain } = &self.clusters[self.cluster_of[&member]];
        assert_eq!(&self.applied_keys(member)? - possible, [].into(), "foreign keys on {member}");
        let mut kv = self.op.try_api(member).await?.kv();
        let read = timeout(LIMIT_MS, kv.range(RangeRequest::all())).await?.ok()?.into_inner();
        let keys = BTreeSet::from_iter(read.kvs.into_iter().map(|kv| kv.key));
        assert_eq!(certain - &keys, [].into(), "lost keys on {member}");
        Some(())
    }
}

#[test]
fn no_cluster_loses_a_write_or_takes_one_from_another() {
    for (seed, members) in (0..8).zip([2, 3, 3, 5].into_iter().cycle()) {
        let config = settings(members, |it| {
            (it.snapshot_count, it.snapshot_catchup_entries) =
                ([4, 4, 1_000][seed as usize % 3], 1);
        });
        operate(seed, config, async |op| {
            op.ready().await;
            let cluster_of = op.members().map(|member| (member, 0)).collect();
            let mut workload = Workload { op, clusters: vec![Keys::default()], cluster_of };
            for step in 0..24 {
                let member = pick(&Vec::from_iter(op.members()));
                match below(20) {
                    0..8 => _ = workload.write(member, format!("k{step}").into()).await,
                    8..11 => _ = workload.force(member).await,
                    11..14 if op.size() < 6 => _ = workload.grow(member).await,
                    14..16 => op.isolate(member),
                    16..18 if op.is_up(member) => op.power_loss(member),
                    _ => op.restart_all(),
                }
                wait(pick(&[0, 0, 20, 300])).await;
                workload.check(member).await;
            }
            op.restart_all();
            wait(1_500).await;
            let mut readable = 0;
            for member in op.members() {
                readable += workload.check(member).await.iter().count();
            }
            assert!(readable > 0);
        });
    }
}
