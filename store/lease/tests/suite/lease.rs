//! Leases of a cluster in simulated time: no lease expires early, and each expires soon after its TTL, even if the
//! leader changes (G54 to G61; mutants L01, L04).

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_transport::Channel;
use futures_util::future::join;
use futures_util::{StreamExt, stream};
use openraft_rt::{AsyncRuntime, Instant};
use sim::disk::Stall;
use sim::{ClientHost, Cluster, ClusterConfig, SimInstant, SimRuntime, run_client};

const LIMIT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(50);
const TTL: i64 = 5;
const LIFE: Duration = Duration::from_secs(5);

/// How late a lease may expire. The leader checks leases twice a second, and each revocation takes a moment.
const LATE: Duration = Duration::from_millis(1_000);

/// A client that uses any member that answers.
struct Asker {
    host: ClientHost,
    members: usize,
}

impl Asker {
    /// Asks one member after another until one answers.
    async fn until_answered<T, F>(&self, ask: impl Fn(Client<Channel>) -> F) -> T
    where
        F: Future<Output = Option<T>> + Send,
        T: Send,
    {
        let mut member = 1;
        loop {
            if let Ok(client) = self.host.api(member, LIMIT).await
                && let Ok(Some(answer)) = SimRuntime::timeout(LIMIT, ask(client)).await
            {
                return answer;
            }
            member = member % self.members + 1;
            SimRuntime::sleep(PAUSE).await;
        }
    }

    async fn grant_with_key(&self, id: i64) {
        self.until_answered(|client| async move {
            match client.lease().lease_grant(LeaseGrantRequest { id, ttl: TTL }).await {
                Ok(_) => Some(()),
                Err(status) => (status.code() == tonic::Code::FailedPrecondition).then_some(()),
            }
        })
        .await;

        self.until_answered(|client| async move {
            let key = format!("k{id:05}").into();
            client.kv().put(PutRequest { key, lease: id, ..PutRequest::default() }).await.ok()
        })
        .await;
    }

    /// Renews a lease and returns when the request was sent. The TTL cannot have restarted before that time. `None` if
    /// the lease does not exist.
    async fn renew(&self, id: i64) -> Option<SimInstant> {
        self.until_answered(|client| async move {
            let called = SimInstant::now();
            let requests = stream::iter([LeaseKeepAliveRequest { id }]);
            let mut answers = client.lease().lease_keep_alive(requests).await.ok()?.into_inner();
            let answer = answers.message().await.ok()??;
            Some((answer.ttl > 0).then_some(called))
        })
        .await
    }

    /// The number of keys that are attached to leases.
    async fn keys(&self) -> i64 {
        self.until_answered(|client| async move {
            let all = RangeRequest { count_only: true, ..RangeRequest::between("k", "l") };
            Some(client.kv().range(all).await.ok()?.into_inner().count)
        })
        .await
    }

    /// Waits until no key is attached to a lease. Returns two times that enclose the expiry: the start of the last read
    /// that found a key, and the end of the first read that found none.
    async fn gone(&self) -> (SimInstant, SimInstant) {
        let mut there = SimInstant::now();
        loop {
            let asked = SimInstant::now();
            if self.keys().await == 0 {
                return (there, SimInstant::now());
            }
            there = asked;
            SimRuntime::sleep(PAUSE).await;
        }
    }
}

/// Runs `work` on a client of a cluster with three members.
fn run<F>(seed: u64, work: impl FnOnce(Asker, Cluster) -> F + Send + 'static)
where
    F: Future<Output = ()> + Send + 'static,
{
    run_client(seed, ClusterConfig::default(), |cluster, host| {
        work(Asker { host, members: cluster.size() }, cluster)
    });
}

#[test]
fn a_lease_survives_leader_changes_and_expires_after_renewals_stop() {
    for seed in 0..6 {
        run(seed, move |asker, cluster| async move {
            asker.grant_with_key(7).await;
            let mut last = SimInstant::now();
            for round in 0..8 {
                if round % 3 == 1 {
                    let leader = cluster.leader().expect("somebody leads");
                    cluster.power_loss(leader);
                    asker.renew(7).await.expect("it was kept alive");
                    cluster.restart(leader);
                }
                SimRuntime::sleep(Duration::from_secs(3)).await;
                last = asker.renew(7).await.expect("it was kept alive");
                assert_eq!(asker.keys().await, 1, "seed {seed}, round {round}");
            }
            let (_, gone) = asker.gone().await;
            assert!(gone - last >= LIFE, "seed {seed}: gone after {:?}", gone - last);
            assert!(gone - last <= LIFE + LATE, "seed {seed}: gone after {:?}", gone - last);
            assert_eq!(asker.renew(7).await, None, "seed {seed}: a lease that has ended");
        });
    }
}

#[test]
fn a_new_leader_extends_a_lease_by_at_most_its_ttl() {
    for seed in 0..4 {
        run(seed, move |asker, cluster| async move {
            asker.grant_with_key(7).await;
            let last = asker.renew(7).await.expect("it was just granted");
            SimRuntime::sleep(Duration::from_secs(3)).await;
            cluster.kill(cluster.leader().expect("somebody leads"));
            let (_, gone) = asker.gone().await;
            let election = Duration::from_secs(2);
            let most = Duration::from_secs(3) + election + LIFE + Duration::from_secs(1) + LATE;
            assert!(gone - last >= LIFE, "seed {seed}: gone after {:?}", gone - last);
            assert!(gone - last <= most, "seed {seed}: gone after {:?}", gone - last);
        });
    }
}

#[test]
fn deposed_leader_ends_no_lease_that_is_kept_alive_at_the_new_one() {
    for seed in 0..4 {
        run(seed, move |asker, cluster| async move {
            asker.grant_with_key(7).await;
            let deposed = cluster.leader().expect("somebody leads");
            cluster.isolate(deposed);
            let mut renewals = 0;
            for _ in 0..6 {
                asker.renew(7).await.expect("it was kept alive");
                renewals += 1;
                SimRuntime::sleep(Duration::from_secs(2)).await;
            }
            cluster.heal_all();
            for _ in 0..4 {
                asker.renew(7).await.expect("it was kept alive");
                SimRuntime::sleep(Duration::from_secs(2)).await;
            }
            assert_eq!(asker.keys().await, 1, "seed {seed} after {renewals} renewals");
        });
    }
}

#[test]
fn two_thousand_leases_that_expire_together_all_end_while_others_are_served() {
    const LEASES: i64 = 2_000;
    run(1, |asker, _cluster| async move {
        let asker = &asker;
        let granting = SimInstant::now();
        let granted: Vec<()> = stream::iter(1..=LEASES)
            .map(|id| asker.grant_with_key(id))
            .buffer_unordered(100)
            .collect()
            .await;
        assert_eq!(granted.len(), 2_000);
        // Renews all leases again, so that they expire at the same time.
        let renewed: Vec<Option<SimInstant>> = stream::iter(1..=LEASES)
            .map(|id| asker.renew(id))
            .buffer_unordered(500)
            .collect()
            .await;
        let renewed: Vec<SimInstant> =
            renewed.into_iter().map(|at| at.expect("nothing has expired yet")).collect();
        let first = *renewed.iter().min().expect("two thousand");
        let last = *renewed.iter().max().expect("two thousand");
        assert!(first - granting < LIFE, "granting the leases took longer than their TTL");
        while first + LIFE > SimInstant::now() + PAUSE {
            let asked = asker.keys().await;
            if SimInstant::now() < first + LIFE {
                assert_eq!(asked, LEASES, "a lease ended early");
            }
            SimRuntime::sleep(PAUSE).await;
        }
        let mut slowest = Duration::ZERO;
        while asker.keys().await > 0 {
            let asked = SimInstant::now();
            asker
                .until_answered(|client| async move {
                    client.kv().put(PutRequest::new("other", "")).await.ok()
                })
                .await;
            slowest = slowest.max(SimInstant::now() - asked);
            let bound = LIFE + 2 * LATE;
            assert!(SimInstant::now() - last <= bound, "leases are left after {bound:?}");
            SimRuntime::sleep(PAUSE).await;
        }
        assert!(slowest < Duration::from_secs(1), "a put took {slowest:?} meanwhile");
    });
}

#[test]
fn twenty_thousand_leases_end_within_two_seconds_and_delay_no_put() {
    const LEASES: i64 = 20_000;
    run(1, |asker, _cluster| async move {
        assert_eq!(asker.keys().await, 0);
        let client = asker.host.api(1, LIMIT).await.expect("the member runs");
        let client = &client;
        stream::iter(1..=LEASES)
            .for_each_concurrent(500, |id| async move {
                let grant = LeaseGrantRequest { id, ttl: TTL };
                client.lease().lease_grant(grant).await.expect("the id is new");
                let key = format!("k{id:05}").into();
                let put = PutRequest { key, lease: id, ..PutRequest::default() };
                client.kv().put(put).await.expect("the lease exists");
            })
            .await;
        let granted = SimInstant::now();
        assert_eq!(asker.keys().await, LEASES, "granting the leases took longer than their TTL");
        while asker.keys().await > 0 {
            let asked = SimInstant::now();
            assert!(asked - granted <= LIFE + 2 * LATE, "leases are more than two seconds late");
            client.kv().put(PutRequest::new("other", "")).await.expect("the cluster serves");
            let took = SimInstant::now() - asked;
            assert!(took < Duration::from_millis(100), "a put took {took:?} meanwhile");
            SimRuntime::sleep(PAUSE).await;
        }
    });
}

#[test]
fn neither_the_expiry_nor_the_checkpoint_of_a_lease_hits_a_later_lease_with_its_id() {
    const STALL: Duration = Duration::from_millis(2_500);
    // During the stall, the shorter lease expires, and the longer one is due for a checkpoint.
    for first_ttl in [2, 20] {
        let mut config = ClusterConfig::with_members(1);
        config.member.lease_checkpoint_interval = Duration::from_secs(2);
        run_client(1, config, async move |cluster, host| {
            let leases = async || host.api(1, LIMIT).await.unwrap().lease();
            let grant = async |ttl| {
                leases().await.lease_grant(LeaseGrantRequest { id: 7, ttl }).await.unwrap();
            };
            SimRuntime::sleep(LIMIT).await;
            grant(first_ttl).await;
            SimRuntime::sleep(Duration::from_secs(1)).await;
            let disk = cluster.host(1).disk().clone();
            disk.set_faults_for(PAUSE, |it| it.sync_stalls = Stall::new(STALL, "wal"));
            let revoking =
                async { leases().await.lease_revoke(LeaseRevokeRequest { id: 7 }).await };
            let granting = async {
                SimRuntime::sleep(PAUSE).await;
                grant(100).await;
            };
            join(revoking, granting).await.0.unwrap();
            SimRuntime::sleep(2 * PAUSE).await;
            // A new leader takes the remaining time from the last checkpoint.
            cluster.kill(1);
            cluster.restart(1);
            SimRuntime::sleep(LIMIT).await;
            let request = LeaseTimeToLiveRequest { id: 7, keys: false };
            let left = leases().await.lease_time_to_live(request).await.unwrap().into_inner().ttl;
            assert!(left > 90, "{left} s are left after a lease of {first_ttl} s");
        });
    }
}
