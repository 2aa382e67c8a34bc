//! Turns responses into text. This module sends no requests.

pub(crate) mod changes;
mod fields;
pub(crate) mod json;
pub(crate) mod readable;
mod report;
mod simple;
mod table;

use std::time::Duration;

use base64::Engine as _;
use detcd_api::etcdserverpb::{
    DeleteRangeResponse, MemberListResponse, PutResponse, RangeResponse, StatusResponse,
    TxnResponse, WatchResponse,
};
use prost::Message as _;

pub use self::report::Report;

pub(crate) use self::fields::{Ids, header_fields, member_fields, quoted};
pub(crate) use self::table::size;
use crate::cli::Global;
use crate::failure::{Failure, Result};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Simple,
    /// One name and value per line.
    Fields,
    /// One line of JSON per response.
    Json,
    /// The response as the server sent it.
    Protobuf,
    /// An ASCII table.
    Table,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Style {
    pub format: Format,
    /// Whether to print keys and values as hexadecimal digits.
    pub hex: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Answer {
    Put(PutResponse),
    Range(RangeResponse),
    /// The response to `get --print-value-only`.
    Values(RangeResponse),
    Del(DeleteRangeResponse),
    Txn(TxnResponse),
    Watch(WatchResponse),
    Members(MemberListResponse),
    Health(Vec<Health>),
    /// Pairs of endpoint and status.
    Status(Vec<(String, StatusResponse)>),
    /// Text that the command has formatted itself.
    Report(Report),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Health {
    pub endpoint: String,
    pub took: Duration,
    /// Why the endpoint is unhealthy.
    pub error: Option<String>,
}

impl Format {
    pub(crate) fn named(name: &str) -> Result<Self> {
        match name {
            "simple" => Ok(Self::Simple),
            "fields" => Ok(Self::Fields),
            "json" => Ok(Self::Json),
            "protobuf" => Ok(Self::Protobuf),
            "table" => Ok(Self::Table),
            _ => Err(Failure::feature("unsupported output format")),
        }
    }
}

impl Style {
    /// Fails for an unknown format.
    pub fn new(global: &Global) -> Result<Self> {
        Ok(Self { format: Format::named(&global.write_out)?, hex: global.hex })
    }

    pub fn print(&self, answer: &Answer) -> Result<Vec<u8>> {
        if let Answer::Report(report) = answer {
            return report.print(self);
        }
        match (self.format, answer) {
            (Format::Simple, _) => Ok(simple::print(answer, self.hex)),
            (Format::Json, _) => Ok(json::print(answer, self.hex)),
            (Format::Fields, _) => fields::print(answer, Ids { hex: self.hex })
                .ok_or_else(|| Failure::feature("fields not supported as output format")),
            (Format::Protobuf, _) => protobuf(answer)
                .ok_or_else(|| Failure::feature("protobuf not supported as output format")),
            (Format::Table, _) => table::print(answer)
                .ok_or_else(|| Failure::feature("table not supported as output format")),
        }
    }
}

/// Encodes the response; `None` if the answer is not a single protobuf message.
fn protobuf(answer: &Answer) -> Option<Vec<u8>> {
    Some(match answer {
        Answer::Put(put) => put.encode_to_vec(),
        Answer::Range(range) | Answer::Values(range) => range.encode_to_vec(),
        Answer::Del(del) => del.encode_to_vec(),
        Answer::Txn(txn) => txn.encode_to_vec(),
        Answer::Watch(watch) => watch.encode_to_vec(),
        Answer::Members(members) => members.encode_to_vec(),
        Answer::Health(_) | Answer::Status(_) | Answer::Report(_) => return None,
    })
}

/// Returns the bytes unchanged, or with `hex` as escapes such as `\x66\x6f\x6f`.
fn bytes(bytes: &[u8], hex: bool) -> Vec<u8> {
    if hex {
        bytes.iter().flat_map(|byte| format!("\\x{byte:02x}").into_bytes()).collect()
    } else {
        bytes.to_vec()
    }
}

pub(crate) fn encode_base64(bytes: &[u8]) -> String {
    base64::engine::general_purpose::STANDARD.encode(bytes)
}
