//! The `del` command.

use std::os::unix::ffi::OsStrExt as _;
use std::time::Duration;

use detcd_api::etcdserverpb::DeleteRangeRequest;
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;

use crate::cli::Del;
use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;

/// Delay before a range is deleted, so that the user can press Ctrl-C.
const DELAY: Duration = Duration::from_secs(2);

pub fn request(del: &Del) -> Result<DeleteRangeRequest> {
    if del.prefix && del.from_key {
        let text = "`--prefix` and `--from-key` cannot be set at the same time, choose one";
        return Err(Failure::arguments(text));
    }
    let KeyRange { key, end } = match del.arguments.as_slice() {
        [key] if del.prefix => KeyRange::prefix(key.as_bytes()),
        [key] if del.from_key => KeyRange::from_key(key.as_bytes()),
        [key] => KeyRange::one(key.as_bytes()),
        [key, end] if !del.prefix && !del.from_key => {
            KeyRange::between(key.as_bytes(), end.as_bytes())
        }
        [_, _] => {
            let text = "too many arguments, only accept one argument when `--prefix` or \
                        `--from-key` is set";
            return Err(Failure::arguments(text));
        }
        _ => {
            let text =
                "del command needs one argument as key and an optional argument as range_end";
            return Err(Failure::arguments(text));
        }
    };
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
