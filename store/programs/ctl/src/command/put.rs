//! The `put` command.

use std::io::Read as _;
use std::os::unix::ffi::OsStringExt as _;

use detcd_api::etcdserverpb::PutRequest;

use crate::cli::Put;
use crate::failure::{Failure, Result};
use crate::go_text::invalid_number;

const COUNT: &str = "put command needs 1 argument and input from stdin or 2 arguments";

/// Reads the value from stdin if it is needed but not given as an argument.
pub fn value_from_stdin(put: &Put) -> Result<Option<Vec<u8>>> {
    if put.arguments.len() != 1 || put.ignore_value {
        return Ok(None);
    }
    let mut value = Vec::new();
    match std::io::stdin().read_to_end(&mut value) {
        Ok(bytes) if bytes > 0 => Ok(Some(value)),
        Ok(_) | Err(_) => Err(Failure::arguments(COUNT)),
    }
}

pub fn request(put: &Put, stdin: Option<Vec<u8>>) -> Result<PutRequest> {
    let (key, value) = match (put.arguments.as_slice(), stdin) {
        ([key], _) if put.ignore_value => (key, Vec::new()),
        ([key], Some(value)) => (key, value),
        // etcdctl ignores further arguments.
        ([key, value, ..], _) if !put.ignore_value => (key, value.clone().into_vec()),
        ([_, _, ..], _) => {
            let text = "put command needs only 1 argument when 'ignore-value' is set";
            return Err(Failure::arguments(text));
        }
        _ => return Err(Failure::arguments(COUNT)),
    };
    let lease = i64::from_str_radix(&put.lease, 16).map_err(|_| {
        let invalid = invalid_number("ParseInt", &put.lease, 16);
        Failure::arguments(format!("bad lease ID ({invalid}), expecting ID in Hex"))
    })?;
    Ok(PutRequest {
        key: key.clone().into_vec().into(),
        value: value.into(),
        lease,
        prev_kv: put.prev_kv,
        ignore_value: put.ignore_value,
        ignore_lease: put.ignore_lease,
    })
}
