//! The `del` command.

use std::time::Duration;

use detcd_api::etcdserverpb::DeleteRangeRequest;
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;

use super::arguments::{exclusive, key_range};
use crate::cli::Del;
use crate::failure::Result;
use crate::key_range::KeyRange;

/// Delay before a range is deleted, so that the user can press Ctrl-C.
const DELAY: Duration = Duration::from_secs(2);

pub fn request(del: &Del) -> Result<DeleteRangeRequest> {
    exclusive("--prefix", "--from-key", del.prefix && del.from_key)?;
    // Surplus arguments get the same error as missing ones.
    let arguments = if del.arguments.len() > 2 { &[] } else { &del.arguments[..] };
    let KeyRange { key, end } = key_range("del", arguments, del.prefix, del.from_key)?;
    Ok(DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: del.prev_kv })
}

/// Warns and pauses so that the user can cancel: `del a b` deletes the range from `a` to `b`, not two keys.
pub async fn warn_of_range(del: &Del) {
    if let ([key, end], false) = (del.arguments.as_slice(), del.range) {
        let (key, end) = (key.display(), end.display());
        notice!("Warning: deletes all keys from {key} to {end}; --range skips this warning");
        TokioRuntime::sleep(DELAY).await;
    }
}
