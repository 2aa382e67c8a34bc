//! A whole cluster in one thread: it elects a leader, serves through every member, survives the loss of its leader, and
//! replays deterministically.

use std::time::Duration;

use detcd_api::etcdserverpb::{PutRequest, RangeRequest};
use openraft_rt::AsyncRuntime;
use sim::cluster::Witness;
use sim::disk::Aim;
use sim::network::NetworkOptions;
use sim::trace::Recording;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, Trace, World, run_client};

const LIMIT: Duration = Duration::from_secs(2);

/// Writes through one member until a put succeeds, and returns its revision.
async fn put(client: &ClientHost, member: usize, key: String) -> i64 {
    loop {
        if let Ok(api) = client.api(member, LIMIT).await {
            let mut kv = api.kv();
            let request = PutRequest::new(key.clone(), "");
            if let Ok(Ok(response)) = SimRuntime::timeout(LIMIT, kv.put(request)).await {
                return response.into_inner().header.expect("a response has a header").revision;
            }
        }
        SimRuntime::sleep(Duration::from_millis(100)).await;
    }
}

/// The number of keys according to a linearizable read through one member.
async fn count(client: &ClientHost, member: usize) -> i64 {
    let mut kv = client.api(member, LIMIT).await.expect("the member is up").kv();
    let request = RangeRequest { count_only: true, ..RangeRequest::between("k", "l") };
    kv.range(request).await.expect("a healthy cluster reads").into_inner().count
}

#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    counts: Vec<i64>,
    elections: u64,
}

async fn lose_the_leader(trace: Trace) -> Outcome {
    let world = World::new(trace, NetworkOptions::default());
    let cluster = Cluster::boot(&world, &ClusterConfig::default());
    let client = cluster.client("client", 1);
    let (inside, members) = (client.clone(), cluster.clone());
    let work = client.host().spawn(async move {
        for at in 0..30 {
            put(&inside, at % 3 + 1, format!("k{at:02}")).await;
        }
        let leader = members.leader().expect("somebody leads after a write");
        members.power_loss(leader);
        let survivor = members.members().find(|member| *member != leader).expect("three members");
        put(&inside, survivor, "k99".to_owned()).await;
        members.restart(leader);
        put(&inside, leader, "k98".to_owned()).await;
        let mut counts = Vec::new();
        for member in members.members() {
            counts.push(count(&inside, member).await);
        }
        counts
    });
    let counts = work.await.expect("the client does not panic");
    Outcome { counts, elections: cluster.observed().elections() }
}

fn run(seed: u64) -> (Outcome, Recording) {
    sim::run(seed, || async {
        let trace = Trace::recorded();
        let outcome = lose_the_leader(trace.clone()).await;
        (outcome, trace.recording())
    })
}

#[test]
fn cluster_survives_the_power_loss_of_its_leader_and_replays() {
    for seed in 0..4 {
        let (outcome, events) = run(seed);
        assert_eq!(outcome.counts, [32, 32, 32], "seed {seed}");
        assert!(outcome.elections >= 2, "seed {seed}: nobody took over");
        let (again, events_again) = run(seed);
        assert_eq!(outcome, again);
        if let Some(difference) = events.first_difference(&events_again) {
            panic!("seed {seed} does not replay: {difference}");
        }
    }
}

/// Member 2's log syncs succeed without making data durable. The simulator must notice this when it compares the
/// member's durability reports with its disk.
#[test]
fn syncs_without_effect_are_detected() {
    let (sound, lying) = run_client(11, ClusterConfig::default(), async |cluster, client| {
        put(&client, 1, "k1".to_owned()).await;
        let sound = witnesses(&cluster);
        cluster.host(2).disk().set_faults(|faults| {
            faults.sync_lies = Aim::always("wal-");
        });
        put(&client, 2, "k2".to_owned()).await;
        (sound, witnesses(&cluster))
    });
    assert_eq!(sound, vec![]);
    assert!(!lying.is_empty(), "the ineffective syncs were not detected");
    for (member, witness) in lying {
        let Witness::AtRisk { file, from } = witness else { panic!("not damaged: {witness:?}") };
        assert_eq!(member, 2);
        assert!(file.starts_with("wal-") && from >= 512, "{file} from {from}");
    }
}

/// Returns each case in which a member's disk contradicted the member's report.
fn witnesses(cluster: &Cluster) -> Vec<(usize, Witness)> {
    let records = cluster.observed().records_from(0).into_iter();
    records.filter_map(|record| Some((record.member, record.witness?))).collect()
}
