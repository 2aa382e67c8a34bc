//! Formats the results of the commands.

use serde::Serialize;

use crate::failure::{Failure, Result};
use crate::print::{Format, Report, Style, size};

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Status {
    pub(super) hash: u32,
    pub(super) revision: i64,
    pub(super) total_key: usize,
    pub(super) total_size: u64,
    pub(super) version: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Hash {
    pub(super) hash: u32,
    #[serde(rename = "hashRevision")]
    pub(super) revision: i64,
    #[serde(rename = "compactRevision")]
    pub(super) compact_revision: i64,
}

pub(super) fn style(name: &str) -> Result<Style> {
    match Format::named(name)? {
        Format::Protobuf => Err(Failure::feature("unsupported output format")),
        format => Ok(Style { format, hex: false }),
    }
}

impl Status {
    pub(super) fn report(&self) -> Report {
        let Self { hash, revision, total_key, total_size, version } = self;
        let size = size(i64::try_from(*total_size).unwrap_or(i64::MAX));
        let cells = vec![
            format!("{hash:x}"),
            revision.to_string(),
            total_key.to_string(),
            size,
            version.clone(),
        ];
        let fields = vec![
            format!("\"Hash\" : {hash}"),
            format!("\"Revision\" : {revision}"),
            format!("\"Keys\" : {total_key}"),
            format!("\"Size\" : {total_size}"),
            format!("\"Version\" : {version}"),
        ];
        let heads = ["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE", "VERSION"];
        row(&heads, cells).fields(|_| fields.clone()).json(self)
    }
}

impl Hash {
    pub(super) fn report(&self) -> Report {
        let Self { hash, revision, compact_revision } = self;
        let cells = vec![hash.to_string(), revision.to_string(), compact_revision.to_string()];
        let fields = vec![
            format!("\"Hash\" : {hash}"),
            format!("\"Hash revision\" : {revision}"),
            format!("\"Compact revision\" : {compact_revision}"),
        ];
        let heads = ["HASH", "HASH REVISION", "COMPACT REVISION"];
        row(&heads, cells).fields(|_| fields.clone()).json(self)
    }
}

fn row(heads: &[&str], cells: Vec<String>) -> Report {
    Report::of_lines([cells.join(", ")]).table(heads, &[cells])
}
