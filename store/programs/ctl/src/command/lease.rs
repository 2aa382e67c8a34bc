//! The `lease` commands.

use detcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesRequest,
    LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
};

use super::auth::done;
use super::ids;
use super::lease_keep_alive::Renewal;
use crate::cli::{Global, KeepAlive, Lease};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::json::{Json, embedded_header, object};
use crate::print::{Ids, Report, Style, encode_base64, quoted};
use crate::session::{Session, repeated, sent};

pub async fn run(lease: &Lease, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let report = match lease {
        Lease::Grant(grant) => {
            let refusal = "lease grant command needs TTL argument";
            let ttl = ids::seconds(ids::one(&grant.arguments, refusal)?)?;
            let session = Session::open(global).await?;
            let request = LeaseGrantRequest { ttl, id: 0 };
            let answer = sent!(session, lease.lease_grant(request)).await;
            granted(&answer.map_err(|failure| failure.because("failed to grant lease"))?)
        }
        Lease::Revoke(revoke) => {
            let refusal = "lease revoke command needs 1 argument";
            let id = ids::lease(ids::one(&revoke.arguments, refusal)?)?;
            let session = Session::open(global).await?;
            let request = LeaseRevokeRequest { id };
            let answer = sent!(session, lease.lease_revoke(request)).await;
            revoked(id, &answer.map_err(|failure| failure.because("failed to revoke lease"))?)
        }
        Lease::Timetolive(asked) => {
            let refusal = "lease timetolive command needs lease ID as argument";
            let id = ids::lease(ids::one(&asked.arguments, refusal)?)?;
            let session = Session::open(global).await?;
            let request = LeaseTimeToLiveRequest { id, keys: asked.keys };
            let answer = repeated!(session, lease.lease_time_to_live(request)).await;
            left(&answer.map_err(Failure::of_connection)?, asked.keys)
        }
        Lease::List => {
            let session = Session::open(global).await?;
            let request = LeaseLeasesRequest {};
            let answer = repeated!(session, lease.lease_leases(request)).await;
            listed(&answer.map_err(Failure::of_connection)?)
        }
        Lease::KeepAlive(keep) => return keep_alive(keep, global, style, say).await,
    };
    say(&report.print(style)?);
    Ok(())
}

pub fn granted(answer: &LeaseGrantResponse) -> Report {
    let (id, ttl) = (answer.id, answer.ttl);
    let lines = [format!("lease {} granted with TTL({ttl}s)", Ids::hex_lease(id))];
    let json = embedded_header(&answer.header).with("ID", id).with("TTL", ttl);
    Report::of_lines(lines)
        .fields_after(&answer.header, |ids| id_fields(id, ttl, ids))
        .json(json.with("Error", &answer.error))
        .protobuf(answer)
}

fn id_fields(id: i64, ttl: i64, ids: Ids) -> [String; 2] {
    [format!("\"ID\" : {}", ids.lease(id)), format!("\"TTL\" : {ttl}")]
}

pub fn revoked(id: i64, answer: &LeaseRevokeResponse) -> Report {
    done(format!("lease {} revoked", Ids::hex_lease(id)), &answer.header).protobuf(answer)
}

pub fn left(answer: &LeaseTimeToLiveResponse, with_keys: bool) -> Report {
    let LeaseTimeToLiveResponse { id, ttl, granted_ttl, keys, .. } = answer;
    let hex = Ids::hex_lease(*id);
    let line = if *ttl < 0 {
        format!("lease {hex} already expired")
    } else {
        let words: Vec<_> = keys.iter().map(|key| String::from_utf8_lossy(key)).collect();
        let keys = match with_keys {
            true => format!(", attached keys([{}])", words.join(" ")),
            false => String::new(),
        };
        format!("lease {hex} granted with TTL({granted_ttl}s), remaining({ttl}s){keys}")
    };
    let fields = |ids: Ids| {
        let granted = format!("\"GrantedTTL\" : {granted_ttl}");
        let keys = keys.iter().map(|key| format!("\"Key\" : {}", quoted(key)));
        id_fields(*id, *ttl, ids).into_iter().chain([granted]).chain(keys)
    };
    let keys: Vec<_> = keys.iter().map(|key| encode_base64(key)).collect();
    let json = embedded_header(&answer.header)
        .with("id", id)
        .with("ttl", ttl)
        .with("granted-ttl", granted_ttl)
        .with("keys", (!keys.is_empty()).then_some(keys));
    Report::of_lines([line]).fields_after(&answer.header, fields).json(json).protobuf(answer)
}

pub fn listed(answer: &LeaseLeasesResponse) -> Report {
    let ids: Vec<i64> = answer.leases.iter().map(|lease| lease.id).collect();
    let head = format!("found {} leases", ids.len());
    let lines = std::iter::once(head).chain(ids.iter().map(|id| Ids::hex_lease(*id)));
    let fields = |style: Ids| ids.iter().map(move |id| format!("\"ID\" : {}", style.lease(*id)));
    let leases = Json::list(ids.iter().map(|id| object().with("id", id)));
    let json = embedded_header(&answer.header).with("leases", leases);
    Report::of_lines(lines).fields_after(&answer.header, fields).json(json).protobuf(answer)
}

pub fn kept(answer: &LeaseKeepAliveResponse) -> Report {
    let (id, ttl) = (answer.id, answer.ttl);
    Report::of_lines([format!("lease {} keepalived with TTL({ttl})", Ids::hex_lease(id))])
        .fields_after(&answer.header, |ids| id_fields(id, ttl, ids))
        .json(embedded_header(&answer.header).with("ID", id).with("TTL", ttl))
        .protobuf(answer)
}

async fn keep_alive(
    keep: &KeepAlive,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let refusal = "lease keep-alive command needs lease ID as argument";
    let id = ids::lease(ids::one(&keep.arguments, refusal)?)?;
    let session = Session::open(global).await?;
    let hex = Ids::hex_lease(id);
    let mut renewal = Renewal::new(session, id);
    loop {
        let answer = renewal.renew().await.map_err(|failure| match keep.once {
            true => failure.of_connection(),
            false => failure.because(&format!("cannot renew lease {hex}")).of_connection(),
        })?;
        if answer.ttl <= 0 && keep.once {
            return Err(Failure::connection("etcdserver: requested lease not found"));
        }
        if answer.ttl <= 0 {
            say(format!("lease {hex} expired or revoked.\n").as_bytes());
            return Ok(());
        }
        say(&kept(&answer).print(style)?);
        if keep.once {
            return Ok(());
        }
        renewal.pause().await;
    }
}
