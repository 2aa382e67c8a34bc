//! The `get` command.

use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};

use super::arguments::{exclusive, key_range};
use crate::cli::{Get, Global};
use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;
use crate::print::{Answer, Format, Style};
use crate::session::{Session, repeated};

pub async fn run(get: &Get, global: &Global, style: &Style) -> Result<Answer> {
    let request = request(get)?;
    check_format(get, style)?;
    let found = read(request, get.stream, global).await?;
    Ok(if get.print_value_only { Answer::Values(found) } else { Answer::Range(found) })
}

pub(super) async fn read(
    request: RangeRequest,
    is_streamed: bool,
    global: &Global,
) -> Result<RangeResponse> {
    let session = Session::open(global).await?;
    match is_streamed {
        true => stream(&session, request).await,
        false => repeated!(session, kv.range(request)).await,
    }
}

/// Merges the chunks of a streamed range into one response. Only the last chunk has the header.
async fn stream(session: &Session, request: RangeRequest) -> Result<RangeResponse> {
    // A refusal of the credentials may come in place of the first chunk.
    let opening = session.repeat(|| async {
        let mut pieces = session.client.kv().range_stream(request.clone()).await?.into_inner();
        Ok(tonic::Response::new((pieces.message().await?, pieces)))
    });
    let (first, mut pieces) = opening.await?;
    let mut whole = first.and_then(|piece| piece.range_response).unwrap_or_default();
    while let Some(piece) = pieces.message().await? {
        let Some(piece) = piece.range_response else { continue };
        whole.header = piece.header.or(whole.header);
        whole.kvs.extend(piece.kvs);
        whole.more |= piece.more;
        whole.count = whole.count.max(piece.count);
    }
    Ok(whole)
}

/// Rejects flags that the output format does not support. `--count-only` needs `fields`, because in
/// other formats the output would look like an empty result.
pub fn check_format(get: &Get, style: &Style) -> Result<()> {
    if get.print_value_only && style.format != Format::Simple {
        return Err(Failure::arguments("print-value-only is only for `--write-out=simple`"));
    }
    if get.count_only && style.format != Format::Fields {
        return Err(Failure::arguments("--count-only is only for `--write-out=fields`"));
    }
    Ok(())
}

pub fn request(get: &Get) -> Result<RangeRequest> {
    exclusive("--prefix", "--from-key", get.prefix && get.from_key)?;
    exclusive("--keys-only", "--count-only", get.keys_only && get.count_only)?;
    let KeyRange { key, end } = key_range("get", &get.arguments, get.prefix, get.from_key)?;
    let (sort_order, sort_target) = sorting(get)?;
    check_bounds("Create", get.min_create_rev, get.max_create_rev)?;
    check_bounds("Mod", get.min_mod_rev, get.max_mod_rev)?;
    Ok(RangeRequest {
        key: key.into(),
        range_end: end.into(),
        limit: get.limit,
        revision: get.rev.max(0),
        sort_order: sort_order.into(),
        sort_target: sort_target.into(),
        serializable: is_serializable(&get.consistency)?,
        keys_only: get.keys_only,
        count_only: get.count_only,
        min_mod_revision: get.min_mod_rev.max(0),
        max_mod_revision: get.max_mod_rev.max(0),
        min_create_revision: get.min_create_rev.max(0),
        max_create_revision: get.max_create_rev.max(0),
    })
}

fn check_bounds(kind: &str, min: i64, max: i64) -> Result<()> {
    match max > 0 && min > max {
        true => Err(Failure::feature(format!("getMin{kind}Rev(={min}) > getMax{kind}Rev(={max})"))),
        false => Ok(()),
    }
}

pub(super) fn is_serializable(consistency: &str) -> Result<bool> {
    match consistency {
        "l" => Ok(false),
        "s" => Ok(true),
        other => Err(Failure::feature(format!("unknown consistency flag \"{other}\""))),
    }
}

fn sorting(get: &Get) -> Result<(SortOrder, SortTarget)> {
    let order = match get.order.to_uppercase().as_str() {
        "" => SortOrder::None,
        "ASCEND" => SortOrder::Ascend,
        "DESCEND" => SortOrder::Descend,
        _ => return Err(Failure::feature(format!("bad sort order {}", get.order))),
    };
    let target = match get.sort_by.to_uppercase().as_str() {
        "" | "KEY" => SortTarget::Key,
        "CREATE" => SortTarget::Create,
        "MODIFY" => SortTarget::Mod,
        "VALUE" => SortTarget::Value,
        "VERSION" => SortTarget::Version,
        _ => return Err(Failure::feature(format!("bad sort target {}", get.sort_by))),
    };
    // Default to ascending order, because etcd 3.6 ignores a sort target without a sort order. A stream refuses
    // an explicit order.
    let order = match (order, target) {
        (SortOrder::None, target) if target != SortTarget::Key && !get.stream => SortOrder::Ascend,
        (order, _) => order,
    };
    Ok((order, target))
}
