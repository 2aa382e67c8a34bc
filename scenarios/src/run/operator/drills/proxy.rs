//! Checks the gRPC proxy's namespace, cache, shared watches and registration. A history does not show them.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::request_op::Request;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::PROXY;

use super::Instructor;
use super::leases::grant;
use super::monitoring::Metrics;
use super::requests::{accepted, answer};
use super::watches::{next, watch};
use crate::plan::Proxy;
use crate::run::cluster::proxy;
use crate::run::operator::mistakes::{Checked, insist, require};

const FLAGS: &str = "--namespace=space/ --cache-ttl=1s --resolver-prefix=proxies --resolver-ttl=3 --advertise-client-url=proxy:1";
const CACHE_TTL: Duration = Duration::from_secs(1);
const RESOLVER_TTL: Duration = Duration::from_secs(3);
const KEY: &str = "key";
/// The names of the key and of the registration on the members.
const STORED_KEY: &str = "space/key";
const REGISTRATION: &str = "space/proxies/proxy:1";

impl Instructor {
    pub(super) async fn proxy(&mut self) -> Checked {
        let name = format!("drilled-proxy-{}", self.members.world.true_time().as_millis());
        let running = proxy::start(&self.members, Proxy::Grpc, self.plan.tls, &name, FLAGS).await;
        self.client = self.client.clone().with_proxy(running.host.clone());
        let checked = self.use_proxy().await;
        running.stop().await;
        checked?;
        let member = self.any_member();
        let left = value(&self.connect(member).await?, RangeRequest::key(REGISTRATION)).await?;
        require(left.is_none(), || "a stopped proxy stays registered".to_owned())
    }

    async fn use_proxy(&mut self) -> Checked {
        let member = self.any_member();
        let (proxied, direct) = (self.connect(PROXY).await?, self.connect(member).await?);
        self.get(PROXY, "/health").await?;
        let open = || watch(&proxied, WatchCreateRequest::key(KEY));
        let mut watches = [open().await?, open().await?];
        self.cache(&proxied, &direct).await?;
        for events in &mut watches {
            let event = next(events).await?.events.into_iter().find_map(|event| event.kv);
            require(event.is_some(), || "a watcher behind the proxy gets no event".to_owned())?;
            insist(event.as_ref().is_some_and(|kv| kv.key == KEY), || {
                format!("a watcher behind the proxy gets {event:?}")
            })?;
        }
        let metrics = Metrics::parse(&self.get(PROXY, "/proxy/metrics").await?);
        require(metrics.get("etcd_grpc_proxy_watchers_coalescing_total")? == 1, || {
            "two equal watchers do not share a watch".to_owned()
        })?;
        require(metrics.get("etcd_grpc_proxy_cache_hits_total")? > 0, || {
            "the proxy caches no read".to_owned()
        })?;

        SimRuntime::sleep(RESOLVER_TTL * 2).await;
        let list = MemberListRequest::default();
        let listed = accepted("a member list", answer(proxied.cluster().member_list(list)).await)?;
        let urls: Vec<_> = listed.members.into_iter().flat_map(|it| it.client_ur_ls).collect();
        let registration = value(&direct, RangeRequest::key(REGISTRATION)).await?;
        require(urls == ["proxy:1"] && registration.is_some(), || {
            format!("the proxy lists {urls:?}, and its registration is {registration:?}")
        })
    }

    /// A change through the proxy is seen at once, and any other change after the cache's time.
    async fn cache(&mut self, proxied: &Client<Channel>, direct: &Client<Channel>) -> Checked {
        let range = RangeRequest::between("k", "l");
        let range = RangeRequest {
            serializable: true,
            ..self.dice.pick(&[range, RangeRequest::key(KEY)]).clone()
        };
        let expect = |expected| read_twice(proxied, &range, expected);
        accepted("a put", answer(proxied.kv().put(PutRequest::new(KEY, "put"))).await)?;
        expect(Some("put")).await?;
        let put = RequestOp { request: Some(Request::RequestPut(PutRequest::new(KEY, "txn"))) };
        let txn = TxnRequest { success: vec![put], ..Default::default() };
        accepted("a transaction", answer(proxied.kv().txn(txn)).await)?;
        expect(Some("txn")).await?;
        let (id, _) = grant(proxied, Duration::from_secs(60)).await?;
        let put = PutRequest { lease: id, ..PutRequest::new(STORED_KEY, "direct") };
        accepted("a put", answer(direct.kv().put(put)).await)?;
        SimRuntime::sleep(CACHE_TTL).await;
        expect(Some("direct")).await?;
        if self.dice.percent(50) {
            let delete =
                DeleteRangeRequest { key: "a".into(), range_end: "m".into(), prev_kv: false };
            accepted("a deletion", answer(proxied.kv().delete_range(delete)).await)?;
            expect(None).await?;
        }
        accepted(
            "a revocation",
            answer(proxied.lease().lease_revoke(LeaseRevokeRequest { id })).await,
        )?;
        expect(None).await
    }
}

async fn read_twice(
    client: &Client<Channel>,
    range: &RangeRequest,
    expected: Option<&str>,
) -> Checked {
    for _ in 0..2 {
        let found = value(client, range.clone()).await?;
        require(found.as_deref() == expected, || {
            format!("the proxy reads {found:?} instead of {expected:?}")
        })?;
    }
    Ok(())
}

async fn value(client: &Client<Channel>, range: RangeRequest) -> Checked<Option<String>> {
    let read = accepted("a read", answer(client.kv().range(range)).await)?;
    Ok(read.kvs.first().map(|kv| String::from_utf8_lossy(&kv.value).into_owned()))
}
