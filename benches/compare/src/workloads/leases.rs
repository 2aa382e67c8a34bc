//! Lease requests with checked answers. The key with the number `n` belongs to the lease with the id `n + 1`.

use detcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    PutRequest,
};

use crate::connection::{Call, Connection, method};
use crate::dataset::Dataset;
use crate::failure::{Result, ensure};
use crate::generator::generate;

pub(crate) fn id(number: u64) -> i64 {
    number as i64 + 1
}

pub(crate) async fn grant(client: &Connection, id: i64, ttl: i64) -> Result<()> {
    let lease: LeaseGrantResponse =
        client.unary(method!("Lease/LeaseGrant"), &LeaseGrantRequest { id, ttl }).await?;
    ensure!((lease.id, lease.ttl) == (id, ttl), "the lease {id} was not granted as requested");
    Ok(())
}

async fn attach(client: &Connection, data: &Dataset, number: u64) -> Result<()> {
    let put =
        PutRequest { lease: id(number), ..PutRequest::new(data.key(number), data.value(number)) };
    client.unary(method!("KV/Put"), &put).await
}

/// Writes each key with a lease of its own.
pub(super) async fn write(client: &Connection, data: &Dataset, ttl: i64) -> Result<()> {
    generate(&mut [(); 100], data.keys, None, async |(), number| {
        grant(client, id(number), ttl).await?;
        attach(client, data, number).await
    })
    .await
    .map(drop)
}

pub(crate) async fn renew(call: &mut Call, id: i64, ttl: i64) -> Result<()> {
    call.send(&LeaseKeepAliveRequest { id })?;
    let renewed: LeaseKeepAliveResponse = call.receive().await?;
    ensure!((renewed.id, renewed.ttl) == (id, ttl), "a lease was not renewed");
    Ok(())
}
