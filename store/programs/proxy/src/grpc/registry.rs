//! The list of proxies under `--resolver-prefix`, in the format of etcd's `naming/endpoints`.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::etcdserverpb as pb;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use serde_json::{Value, json};
use tonic::Status;

use super::caller::Caller;
use super::methods;
use super::upstream::Upstream;
use crate::flags::GrpcProxy;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Registry<R: Runtime> {
    upstream: Arc<Upstream<R>>,
    /// `--namespace` followed by `--resolver-prefix`; `None` if the proxy does not register.
    prefix: Option<String>,
    ttl: u32,
    name: String,
    address: String,
}

impl<R: Runtime> Registry<R> {
    pub(super) fn new(flags: &GrpcProxy, host_name: &str, upstream: Arc<Upstream<R>>) -> Self {
        let GrpcProxy { namespace, resolver_prefix, .. } = flags;
        Self {
            upstream,
            prefix: (!resolver_prefix.is_empty()).then(|| format!("{namespace}{resolver_prefix}")),
            ttl: flags.resolver_ttl,
            name: host_name.to_owned(),
            address: flags.advertise_client_url.clone(),
        }
    }

    /// Whether `MemberList` returns the proxies instead of the real members. This keeps clients that auto-sync their
    /// endpoints from bypassing the proxies.
    pub(super) fn replaces_members(&self) -> bool {
        !self.address.is_empty()
    }

    /// Lists the registered proxies. Falls back to this proxy alone if there are none or the read fails.
    pub(super) async fn members(&self, caller: &Caller) -> pb::MemberListResponse {
        let mut found = pb::RangeResponse::default();
        if let Some(prefix) = &self.prefix {
            let children = pb::RangeRequest::between(format!("{prefix}/"), format!("{prefix}0"));
            let request = pb::RangeRequest { serializable: true, ..children };
            found = self.upstream.ask(methods::RANGE, caller, &request).await.unwrap_or_default();
        }
        let mut members: Vec<_> = found.kvs.iter().filter_map(|kv| parse(&kv.value)).collect();
        if members.is_empty() {
            members.push(member(&self.name, &self.address));
        }
        pb::MemberListResponse { header: Some(found.header.unwrap_or_default()), members }
    }

    pub(super) async fn stay_registered(&self, stop: &Stop) {
        let Some(prefix) = &self.prefix else { return };
        let mut lease = None;
        tokio::select! {
            biased;
            () = stop.stopped() => {}
            () = self.refresh_forever(prefix, &mut lease) => {}
        }
        if let Some(id) = lease {
            // Ignore a failed revocation, because the lease then expires by itself.
            let _: Result<(), _> = self
                .upstream
                .ask(methods::LEASE_REVOKE, &Caller::default(), &pb::LeaseRevokeRequest { id })
                .await;
        }
    }

    async fn refresh_forever(&self, prefix: &str, lease: &mut Option<i64>) {
        loop {
            match self.refresh(prefix, lease).await {
                Ok(()) => R::sleep(Duration::from_secs(self.ttl.into()) / 3).await,
                Err(status) => {
                    tracing::warn!("cannot register under --resolver-prefix: {}", status.message());
                    R::sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Renews the lease, or registers with a new one.
    async fn refresh(&self, prefix: &str, lease: &mut Option<i64>) -> Result<(), Status> {
        let (Self { upstream, address, .. }, caller) = (self, &Caller::default());
        if let Some(id) = *lease {
            let renewed: pb::LeaseKeepAliveResponse = upstream
                .ask(methods::LEASE_KEEP_ALIVE, caller, &pb::LeaseKeepAliveRequest { id })
                .await?;
            if renewed.ttl > 0 {
                return Ok(());
            }
        }
        let grant = pb::LeaseGrantRequest { ttl: self.ttl.into(), id: 0 };
        let pb::LeaseGrantResponse { id, .. } =
            upstream.ask(methods::LEASE_GRANT, caller, &grant).await?;
        // Stored before the put, so that a proxy that stops during the put still revokes the lease.
        *lease = Some(id);
        let metadata = json!({ "name": self.name }).to_string();
        let value = json!({ "Op": 0, "Addr": address, "Metadata": metadata }).to_string();
        let put = pb::PutRequest {
            lease: id,
            ..pb::PutRequest::new(format!("{prefix}/{address}"), value)
        };
        upstream.ask::<()>(methods::PUT, caller, &put).await.inspect_err(|_| *lease = None)?;
        tracing::info!(address, ttl = self.ttl, "registered session with lease");
        Ok(())
    }
}

fn parse(value: &[u8]) -> Option<pb::Member> {
    let value: Value = serde_json::from_slice(value).ok()?;
    let metadata: Value = serde_json::from_str(value["Metadata"].as_str()?).ok()?;
    Some(member(metadata["name"].as_str()?, value["Addr"].as_str()?))
}

fn member(name: &str, address: &str) -> pb::Member {
    pb::Member {
        name: name.to_owned(),
        client_ur_ls: vec![address.to_owned()],
        ..Default::default()
    }
}
