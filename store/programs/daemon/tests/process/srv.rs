//! Members that find each other in DNS (K5, F52, F53).

use std::process::Command;

use crate::daemon::{Cluster, Member};
use crate::{BINARY, http, name_server};

fn start(member: &Member, records: &[(&'static str, u16)]) {
    let mut command = Command::new(BINARY);
    command.env("DETCD_DNS_SERVER", name_server::serve(records).to_string());
    member.start_as(command);
}

#[tokio::test]
async fn members_need_srv_records_only_to_found_their_cluster() {
    let mut cluster = Cluster::plan(BINARY.as_ref(), 3);
    let mut records = Vec::new();
    for member in &mut cluster.members {
        member.flags =
            ["--discovery-srv=a.test", "--discovery-srv-name=blue"].map(str::to_owned).into();
        records.push(("_etcd-server-blue._tcp.a.test", member.peer_port));
    }
    let first = &cluster.members[0];
    for (records, problem) in
        [(&[][..], "no SRV records"), (&records[1..], "cannot find local etcd member")]
    {
        start(first, records);
        assert_eq!(first.ended().await.code(), Some(1));
        assert!(first.log().contains(problem), "{}", first.log());
    }
    for member in &cluster.members {
        records.rotate_left(1);
        start(member, &records);
    }
    for member in &cluster.members {
        http::until_healthy(member.client_port).await;
    }
    first.kill();
    start(first, &[]);
    http::until_healthy(first.client_port).await;
    let list = http::answer(first.client_port, "POST /v3/cluster/member/list", "", b"{}");
    assert!(cluster.members.iter().all(|member| list.contains(&member.name)), "{list}");
}
