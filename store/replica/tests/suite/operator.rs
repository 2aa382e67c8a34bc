//! The requests with which tests play an operator.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{
    MemberAddRequest, MoveLeaderRequest, PutRequest, RangeRequest, StatusRequest,
};
use detcd_raft::observer::Observation;
use detcd_transport::Channel;
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, run_client};

const LIMIT: Duration = Duration::from_secs(3);

pub(crate) async fn wait(seconds: u64) {
    SimRuntime::sleep(Duration::from_secs(seconds)).await;
}

/// Boots a cluster whose members keep a short log, and runs `test` on a client's machine.
pub(crate) fn operate<F>(
    seed: u64,
    members: usize,
    test: impl FnOnce(Operator) -> F + Send + 'static,
) where
    F: Future<Output = ()> + Send + 'static,
{
    let mut config = ClusterConfig::with_members(members);
    config.member.strict_reconfig_check = false;
    config.member.snapshot_count = 40;
    config.member.snapshot_catchup_entries = 5;
    run_client(seed, config, |cluster, client| test(Operator { cluster, client }));
}

pub(crate) struct Operator {
    pub(crate) cluster: Cluster,
    pub(crate) client: ClientHost,
}

impl Operator {
    async fn connect(&self, member: usize) -> Option<Client<Channel>> {
        self.client.api(member, LIMIT).await.ok()
    }

    /// Whether the member acknowledges the write.
    pub(crate) async fn put(&self, member: usize, key: &str) -> bool {
        let Some(client) = self.connect(member).await else { return false };
        let request = PutRequest::new(key.to_owned(), "");
        SimRuntime::timeout(LIMIT, client.kv().put(request)).await.is_ok_and(|put| put.is_ok())
    }

    /// Reads all keys linearizably.
    pub(crate) async fn keys(&self, member: usize) -> Vec<String> {
        let request = RangeRequest::all();
        let client =
            self.connect(member).await.unwrap_or_else(|| panic!("member {member} is down"));
        let read = client.kv().range(request).await.expect("the member serves").into_inner();
        read.kvs.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned()).collect()
    }

    pub(crate) async fn is_fenced(&self, member: usize) -> bool {
        let client = self.connect(member).await.expect("the member is up");
        let status = client.maintenance().status(StatusRequest {}).await.expect("it has a status");
        status.into_inner().errors.iter().any(|error| error.contains("is fenced"))
    }

    /// Adds a voter and waits for it. Returns its number.
    pub(crate) async fn grow(&self, through: usize) -> usize {
        let newcomer = self.cluster.newcomer();
        let request =
            MemberAddRequest { peer_ur_ls: vec![newcomer.peer_url.clone()], is_learner: false };
        let client = self.connect(through).await.expect("the member is up");
        let added = client.cluster().member_add(request).await.expect("it is added").into_inner();
        self.cluster.note_members(added.members.into_iter().map(|it| it.peer_ur_ls).collect());
        self.cluster.join(&newcomer, added.member.expect("the response names the member").id);
        wait(3).await;
        newcomer.member
    }

    pub(crate) async fn move_leader(&self, to: usize) {
        let leader = self.cluster.leader().expect("there is a leader");
        let request = MoveLeaderRequest { target_id: self.cluster.id(to).expect("it has joined") };
        let client = self.connect(leader).await.expect("the leader is up");
        client.maintenance().move_leader(request).await.expect("the leadership moves");
        wait(1).await;
    }

    /// Why the member has stopped by itself, each time.
    pub(crate) fn failures(&self, member: usize) -> Vec<String> {
        let records = self.cluster.observed().records_from(0).into_iter();
        let failures = records.filter_map(|record| match record.observation {
            Observation::Failed { reason } if record.member == member => Some(reason),
            _ => None,
        });
        failures.collect()
    }
}
