//! Parses the input of `txn` (C16). It has three parts: comparisons, success operations and failure
//! operations. Each part ends with an empty line.

use detcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use detcd_api::etcdserverpb::{Compare, RequestOp, TxnRequest, request_op};

use crate::cli::{Cli, Command};
use crate::command::{del, get, put};
use crate::failure::Failure;
use crate::go_text::{quoted, words};

/// Parses a transaction. If the lines end early, the remaining parts are empty.
pub fn parse<'a>(lines: impl IntoIterator<Item = &'a str>) -> Result<TxnRequest, Failure> {
    let mut lines = lines.into_iter().map(str::trim);
    let mut part = || -> Vec<&str> { lines.by_ref().take_while(|line| !line.is_empty()).collect() };
    let (compare, success, failure) = (part(), part(), part());
    Ok(TxnRequest {
        compare: compare.into_iter().map(comparison).collect::<Result<_, _>>()?,
        success: success.into_iter().map(operation).collect::<Result<_, _>>()?,
        failure: failure.into_iter().map(operation).collect::<Result<_, _>>()?,
    })
}

/// Parses a comparison such as `mod("key") > "0"`.
fn comparison(line: &str) -> Result<Compare, Failure> {
    let (target, behind) = line
        .split_once('(')
        .ok_or_else(|| Failure::input(format!("malformed comparison: {line}")))?;
    let parsed = quoted(behind).and_then(|(key, rest)| {
        let rest = rest.trim_start().strip_prefix(')')?.trim_start();
        let (relation, rest) = rest.split_once(char::is_whitespace)?;
        let (value, rest) = quoted(rest.trim_start())?;
        rest.trim().is_empty().then_some((key, relation, value))
    });
    let Some((key, relation, value)) = parsed else {
        let text = format!("malformed comparison: {line}; got {target}(\"\")  \"\"");
        return Err(Failure::input(text));
    };
    let result = match relation {
        "=" => CompareResult::Equal,
        "!=" => CompareResult::NotEqual,
        ">" => CompareResult::Greater,
        "<" => CompareResult::Less,
        _ => return Err(Failure::input(format!("{relation} is no relation"))),
    };
    let (target, union) = match target {
        "ver" | "version" => {
            (CompareTarget::Version, TargetUnion::Version(number(line, &value, 10)?))
        }
        "c" | "create" => {
            (CompareTarget::Create, TargetUnion::CreateRevision(number(line, &value, 10)?))
        }
        "m" | "mod" => (CompareTarget::Mod, TargetUnion::ModRevision(number(line, &value, 10)?)),
        "val" | "value" => (CompareTarget::Value, TargetUnion::Value(value.into())),
        "lease" => (CompareTarget::Lease, TargetUnion::Lease(number(line, &value, 16)?)),
        _ => {
            let text = format!("malformed comparison: {line} (unknown target {target})");
            return Err(Failure::input(text));
        }
    };
    Ok(Compare {
        result: result.into(),
        target: target.into(),
        key: key.into(),
        range_end: Vec::new().into(),
        target_union: Some(union),
    })
}

fn number(line: &str, text: &[u8], radix: u32) -> Result<i64, Failure> {
    let number = str::from_utf8(text).ok().and_then(|text| i64::from_str_radix(text, radix).ok());
    number.ok_or_else(|| Failure::input(format!("invalid txn compare request: {line}")))
}

/// Parses `put key value`, `get key` or `del key`, with the flags of these commands.
fn operation(line: &str) -> Result<RequestOp, Failure> {
    let invalid = || Failure::input(format!("invalid txn request: {line}"));
    let words = words(line).ok_or_else(invalid)?;
    let cli = Cli::from_arguments(words);
    let request = match cli.map_err(|_| invalid())?.command {
        Command::Put(put) => request_op::Request::RequestPut(put::request(&put, None)?),
        Command::Get(get) => request_op::Request::RequestRange(get::request(&get)?),
        Command::Del(del) => request_op::Request::RequestDeleteRange(del::request(&del)?),
        _ => return Err(invalid()),
    };
    Ok(RequestOp { request: Some(request) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_has_three_parts() {
        let script = "mod(\"lock\") > \"0\"\nversion(\"lock\") < \"9\"\n\nget lock\ndel lock\n\n\n";
        let txn = parse(script.lines()).unwrap();
        assert_eq!((txn.compare.len(), txn.success.len(), txn.failure.len()), (2, 2, 0));
        assert_eq!(txn.compare[0].target_union, Some(TargetUnion::ModRevision(0)));
        assert_eq!(txn.compare[1].result(), CompareResult::Less);
    }

    #[test]
    fn words_may_be_quoted() {
        let txn = parse(["", "put 'a b' \"c \\\"d\\\"\" --prev-kv"]).unwrap();
        let Some(request_op::Request::RequestPut(put)) = &txn.success[0].request else {
            panic!("{txn:?}")
        };
        assert_eq!((&put.key[..], &put.value[..]), (&b"a b"[..], &b"c \"d\""[..]));
        assert!(put.prev_kv);
        let txn = parse(["", "put don't {\"a\":1}"]).unwrap();
        let Some(request_op::Request::RequestPut(put)) = &txn.success[0].request else {
            panic!("{txn:?}")
        };
        assert_eq!((&put.key[..], &put.value[..]), (&b"don't"[..], &b"{\"a\":1}"[..]));
    }

    #[test]
    fn what_makes_no_sense_is_refused_with_its_line() {
        let refused = parse(["bad("]).unwrap_err();
        let text = "malformed comparison: bad(; got bad(\"\")  \"\"";
        assert_eq!((refused.text.as_deref(), refused.code), (Some(text), 3));
        let refused = parse(["bad"]).unwrap_err();
        assert_eq!(refused.text.as_deref(), Some("malformed comparison: bad"));
        for lines in [["", "watch a"], ["", "put 'a"], ["age(\"k\") = \"1\"", ""]] {
            assert_eq!(parse(lines).unwrap_err().code, 3, "{lines:?}");
        }
    }
}
