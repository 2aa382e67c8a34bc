//! The `txn` command.

use std::io::BufRead as _;

use detcd_api::etcdserverpb::TxnRequest;

use crate::cli::Txn;
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::txn_script;

/// The prompts that `--interactive` prints before each part of the transaction.
const PROMPTS: [&str; 3] =
    ["compares:", "success requests (get, put, del):", "failure requests (get, put, del):"];

pub fn request_from_stdin(txn: &Txn, say: &mut impl Say) -> Result<TxnRequest> {
    let told = |error: std::io::Error| Failure::input(format!("reading stdin: {error}"));
    let mut stdin = std::io::stdin().lock();
    let mut script = Vec::new();
    for prompt in PROMPTS {
        if txn.interactive {
            say(format!("{prompt}\n").as_bytes());
        }
        loop {
            let mut line = Vec::new();
            stdin.read_until(b'\n', &mut line).map_err(told)?;
            if script.is_empty() {
                line = without_byte_order_mark(&line)?.to_vec();
            }
            // A truncated transaction must not be executed.
            if !line.ends_with(b"\n") {
                return Err(Failure::input("EOF"));
            }
            let is_end = line.trim_ascii().is_empty();
            script.push(line);
            if is_end {
                break;
            }
        }
    }
    txn_script::parse(script)
}

fn without_byte_order_mark(line: &[u8]) -> Result<&[u8]> {
    match line {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            Err(Failure::input("the transaction is in UTF-16; save it as UTF-8"))
        }
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => Ok(rest),
    }
}
