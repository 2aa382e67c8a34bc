//! Parses the input of `txn`. It has three parts: comparisons, success operations and failure
//! operations. Each part ends with an empty line.

use clap::{CommandFactory as _, FromArgMatches as _, Parser};
use detcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use detcd_api::etcdserverpb::{Compare, RequestOp, TxnRequest};

use crate::cli::{Del, Get, Put, lenient, plain_switches};
use crate::command::{del, get, put};
use crate::failure::{Failure, Result};
use crate::go_text::{cut, quoted, words};

#[derive(Parser)]
#[command(no_binary_name = true, infer_subcommands = true)]
enum Operation {
    Put(Put),
    Get(Get),
    Del(Del),
}

/// Parses a transaction. If the lines end early, the remaining parts are empty.
pub fn parse(lines: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<TxnRequest> {
    let lines: Vec<_> = lines.into_iter().collect();
    let mut lines = lines.iter().map(|line| line.as_ref().trim_ascii());
    let mut part = || -> Vec<_> { lines.by_ref().take_while(|line| !line.is_empty()).collect() };
    let (compare, success, failure) = (part(), part(), part());
    // All lines share one parser, because building it takes much longer than parsing a line.
    let mut parser = lenient(Operation::command());
    let mut operations = |lines: Vec<&[u8]>| -> Result<Vec<_>> {
        lines.into_iter().map(|line| operation(&mut parser, line)).collect()
    };
    Ok(TxnRequest {
        compare: compare.into_iter().map(comparison).collect::<Result<_, _>>()?,
        success: operations(success)?,
        failure: operations(failure)?,
    })
}

/// Parses a comparison such as `mod("key") > "0"`.
fn comparison(bytes: &[u8]) -> Result<Compare> {
    let line = &*String::from_utf8_lossy(bytes);
    let (target, behind) = cut(bytes, |byte| *byte == b'(')
        .ok_or_else(|| Failure::input(format!("malformed comparison: {line}")))?;
    let target = &*String::from_utf8_lossy(target);
    let parsed = literal(behind.trim_ascii_start()).and_then(|(key, rest)| {
        let rest = rest.trim_ascii_start().strip_prefix(b")")?.trim_ascii_start();
        let (relation, rest) = cut(rest, u8::is_ascii_whitespace)?;
        let (value, rest) = literal(rest.trim_ascii_start())?;
        if !matches!(rest.trim_ascii_start(), [] | [b'#', ..]) {
            notice!(
                "Warning: ignores the text after the first comparison, as etcdctl does: {line}"
            );
        }
        Some((key, str::from_utf8(relation).ok()?, value))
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
        _ => return Err(Failure::input(format!("{relation} is not a comparison operator"))),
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

/// Parses a string in double quotes or backquotes, and returns it with the remaining text.
fn literal(text: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let Some(raw) = text.strip_prefix(b"`") else { return quoted(text) };
    cut(raw, |byte| *byte == b'`').map(|(inside, rest)| (inside.to_vec(), rest))
}

fn number(line: &str, text: &[u8], radix: u32) -> Result<i64> {
    let number = str::from_utf8(text).ok().and_then(|text| i64::from_str_radix(text, radix).ok());
    number.ok_or_else(|| Failure::input(format!("invalid txn compare request: {line}")))
}

/// Parses `put key value`, `get key` or `del key`, with the flags of these commands.
fn operation(parser: &mut clap::Command, line: &[u8]) -> Result<RequestOp> {
    let invalid =
        || Failure::input(format!("invalid txn request: {}", String::from_utf8_lossy(line)));
    let words = plain_switches(words(line).ok_or_else(invalid)?);
    let mut matches = parser.try_get_matches_from_mut(words).map_err(|_| invalid())?;
    Ok(match Operation::from_arg_matches_mut(&mut matches).map_err(|_| invalid())? {
        Operation::Put(put) => put::request(&put, None)?.into(),
        Operation::Get(get) => get::request(&get)?.into(),
        Operation::Del(del) => del::request(&del)?.into(),
    })
}

#[cfg(test)]
mod tests {
    use detcd_api::etcdserverpb::request_op;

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
    fn a_comparison_may_have_backquotes_and_a_comment() {
        let txn = parse([r#"val( `a\b`) = `{"a":1}` # unchanged"#]).unwrap();
        assert_eq!(txn.compare[0].key, r"a\b");
        assert_eq!(txn.compare[0].target_union, Some(TargetUnion::Value(r#"{"a":1}"#.into())));
    }

    #[test]
    fn a_malformed_line_is_rejected_and_quoted_in_the_error() {
        let refused = parse(["bad"]).unwrap_err();
        assert_eq!(refused.text.as_deref(), Some("malformed comparison: bad"));
        for lines in [["", "watch a"], ["", "put 'a"], ["age(\"k\") = \"1\"", ""]] {
            assert_eq!(parse(lines).unwrap_err().code, 3, "{lines:?}");
        }
    }
}
