//! Tests that the error table is complete and has etcd's exact texts.

use std::collections::BTreeSet;

use detcd_api::Error;
use tonic::{Code, Status};

/// The expected errors. Each line contains the error's id in `reports/contracts/grpc.md`, its gRPC code and its text.
/// Two ids are left out. E66 only describes how other errors are written in the cancel reason of a watch. The text of
/// E78 varies, because it contains the transport's message size limit.
const TABLE: &str = include_str!("errors.txt");

#[test]
fn errors_match_the_expected_codes_and_texts_in_order() {
    let rows: Vec<_> = TABLE.lines().collect();
    assert_eq!(rows.len(), 76);
    assert_eq!(Error::ALL.len(), rows.len());
    for (error, row) in Error::ALL.iter().zip(rows) {
        let (_, row) = row.split_once(' ').unwrap();
        let (code, text) = row.split_once(' ').unwrap();
        assert_eq!(error.code(), Code::from(code.parse::<i32>().unwrap()), "{text}");
        assert_eq!(error.message(), text);
    }
}

#[test]
fn the_table_omits_only_errors_with_variable_text() {
    let named: BTreeSet<u32> =
        TABLE.lines().map(|row| row[1..].split_once(' ').unwrap().0.parse().unwrap()).collect();
    let absent: Vec<u32> = (1..=78).filter(|row| !named.contains(row)).collect();
    assert_eq!(absent, [66, 78]);
}

#[test]
fn an_error_is_recognised_by_its_text_whatever_the_code() {
    for error in Error::ALL {
        let status = Status::from(*error);
        assert_eq!(status.code(), error.code());
        assert_eq!(Error::from_status(&status), Some(*error));
        let relayed = Status::new(Code::Unknown, error.message());
        assert_eq!(Error::from_status(&relayed), Some(*error));
    }
    assert_eq!(Error::from_status(&Status::unknown("etcdserver: something else")), None);
}

#[test]
fn a_cancel_reason_includes_the_grpc_code() {
    assert_eq!(
        Error::PermissionDenied.with_code_in_text(),
        "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    );
}
