//! Output that a command formats itself, for response types that the shared printers do not handle.

use detcd_api::etcdserverpb::ResponseHeader;
use prost::Message;

use super::json::Json;
use super::{Format, Ids, Style, header_fields};
use crate::failure::{Failure, Result};

/// A command's output, rendered in each format. `None` means that the command does not support the
/// format.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    simple: String,
    fields: Option<String>,
    /// The output for `--write-out=fields --hex`.
    hex_fields: Option<String>,
    json: Option<String>,
    /// The output for `--write-out=json --hex`, if it differs from `json`.
    hex_json: Option<String>,
    protobuf: Option<Vec<u8>>,
    table: Option<String>,
}

impl Report {
    pub(crate) fn of_lines(lines: impl IntoIterator<Item = String>) -> Self {
        Self { simple: text(lines), ..Self::default() }
    }

    #[must_use]
    pub(crate) fn fields(self, lines: impl Fn(Ids) -> Vec<String>) -> Self {
        let [fields, hex_fields] = [false, true].map(|hex| Some(text(lines(Ids { hex }))));
        Self { fields, hex_fields, ..self }
    }

    /// Like [`Self::fields`], but the fields of `header` come first.
    #[must_use]
    pub(crate) fn fields_after<I: IntoIterator<Item = String>>(
        self,
        header: &Option<ResponseHeader>,
        lines: impl Fn(Ids) -> I,
    ) -> Self {
        self.fields(|ids| header_fields(header, ids).into_iter().chain(lines(ids)).collect())
    }

    #[must_use]
    pub(crate) fn json(self, value: impl Into<Json>) -> Self {
        Self { json: Some(value.into().line()), ..self }
    }

    /// Sets the JSON output for `--hex`. Only the `member` commands need this.
    #[must_use]
    pub(crate) fn hex_json(self, value: impl Into<Json>) -> Self {
        Self { hex_json: Some(value.into().line()), ..self }
    }

    #[must_use]
    pub(crate) fn protobuf(self, answer: &impl Message) -> Self {
        Self { protobuf: Some(answer.encode_to_vec()), ..self }
    }

    #[must_use]
    pub(crate) fn table(self, heads: &[&str], rows: &[Vec<String>]) -> Self {
        Self { table: Some(super::table::render(heads, rows)), ..self }
    }

    pub(crate) fn print(&self, style: &Style) -> Result<Vec<u8>> {
        let bytes = |text: &Option<String>| text.clone().map(String::into_bytes);
        let (text, name) = match style.format {
            Format::Simple => (Some(self.simple.clone().into_bytes()), "simple"),
            Format::Fields if style.hex => (bytes(&self.hex_fields), "fields"),
            Format::Fields => (bytes(&self.fields), "fields"),
            Format::Json if style.hex && self.hex_json.is_some() => (bytes(&self.hex_json), "json"),
            Format::Json => (bytes(&self.json), "json"),
            Format::Protobuf => (self.protobuf.clone(), "protobuf"),
            Format::Table => (bytes(&self.table), "table"),
        };
        text.ok_or_else(|| Failure::feature(format!("{name} not supported as output format")))
    }
}

fn text(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().map(|line| line + "\n").collect()
}
