//! Formats log lines like etcd: `level`, `ts`, `caller` and `msg`, followed by the fields.

use std::fmt::{self, Debug};

use detcd_node::printable;
use serde_json::{Value, json};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// The target of the errors with which the process ends. They get etcd's level `fatal`.
pub(crate) const FATAL: &str = "fatal";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// One JSON object per line.
    Json,
    /// Tab-separated columns. The last column contains the event's fields as JSON.
    Console,
}

impl<S, N> FormatEvent<S, N> for Format
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut time = String::new();
        SystemTime.format_time(&mut Writer::new(&mut time))?;
        let metadata = event.metadata();
        let caller = caller(metadata.file().unwrap_or_default(), metadata.line().unwrap_or(0));
        let mut line = Line::default();
        event.record(&mut line);
        let level = match metadata.target() {
            FATAL => FATAL,
            // These lines appear only at this level; see `logging::targets`.
            target if target.starts_with("openraft") => "debug",
            _ => level(*metadata.level()),
        };
        writeln!(writer, "{}", line.text(*self, level, &time, &caller))
    }
}

fn level(level: Level) -> &'static str {
    match level {
        Level::ERROR => "error",
        Level::WARN => "warn",
        Level::INFO => "info",
        Level::DEBUG | Level::TRACE => "debug",
    }
}

/// Formats a source location as `folder/file.rs:line`. A file directly in `src` gets the folder of its package.
fn caller(file: &str, line: u32) -> String {
    let file = file.replacen("/src/", "/", 1);
    let folder = file.rmatch_indices('/').nth(1).map_or(0, |(slash, _)| slash + 1);
    format!("{}:{line}", &file[folder..])
}

/// The message and the fields of an event, in their order.
#[derive(Debug, Default)]
struct Line {
    message: String,
    fields: Vec<(&'static str, Value)>,
}

impl Line {
    fn text(self, format: Format, level: &str, time: &str, caller: &str) -> String {
        match format {
            Format::Json => {
                let head =
                    [("level", level), ("ts", time), ("caller", caller), ("msg", &self.message)];
                object(head.map(|(name, text)| (name, text.into())).into_iter().chain(self.fields))
            }
            Format::Console => {
                let columns = format!("{time}\t{level}\t{caller}\t{}", self.message);
                if self.fields.is_empty() {
                    columns
                } else {
                    format!("{columns}\t{}", object(self.fields))
                }
            }
        }
    }

    fn add(&mut self, field: &Field, value: Value) {
        match (field.name(), value) {
            ("message", Value::String(text)) => self.message = text,
            (name, value) => self.fields.push((name, value)),
        }
    }
}

/// Formats the fields as a JSON object in the given order. `serde_json::Map` would reorder them.
fn object(fields: impl IntoIterator<Item = (&'static str, Value)>) -> String {
    let fields = fields.into_iter().map(|(name, value)| format!("{}:{value}", json!(name)));
    printable::json(&format!("{{{}}}", fields.collect::<Vec<_>>().join(",")))
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let text = format!("{value:?}");
        // The `Debug` output of a list of strings is usually valid JSON, so log it as an array.
        let list = text.starts_with('[').then(|| serde_json::from_str(&text).ok()).flatten();
        self.add(field, list.unwrap_or(Value::String(text)));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field, value.into());
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.add(field, value.into());
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.add(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.add(field, value.into());
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.add(field, value.into());
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    /// Runs `log` and returns the captured log output.
    fn logged(format: Format, log: impl FnOnce()) -> String {
        let (file, path) = tempfile::NamedTempFile::new().unwrap().into_parts();
        let layer = tracing_subscriber::fmt::layer().event_format(format).with_writer(file);
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer), log);
        std::fs::read_to_string(path).unwrap()
    }

    fn log() {
        let urls = vec!["http://a:1".to_owned()];
        tracing::warn!("listen-urls" = ?urls, took = ?urls.len(), name = "a\"b", "it is \"late\"");
    }

    #[test]
    fn a_line_is_an_object_with_etcds_keys_in_etcds_order() {
        let line = logged(Format::Json, log);
        let found: Value = serde_json::from_str(&line).unwrap();
        assert_eq!(
            (&found["level"], &found["msg"], &found["listen-urls"], &found["name"]),
            (&json!("warn"), &json!("it is \"late\""), &json!(["http://a:1"]), &json!("a\"b"))
        );
        assert!(found["caller"].as_str().unwrap().starts_with("daemon/log_format.rs:"), "{line}");
        let time = found["ts"].as_str().unwrap();
        assert!(time.len() == 27 && time.ends_with('Z'), "{time}");
        let places = ["level", "ts", "caller", "msg", "listen-urls"];
        assert!(places.map(|key| line.find(&format!("\"{key}\":"))).is_sorted(), "{line}");
    }

    #[test]
    fn the_console_format_has_tab_separated_columns() {
        let line = logged(Format::Console, log);
        let columns: Vec<&str> = line.trim_end().split('\t').collect();
        assert_eq!(
            (columns[1], columns[3], columns[4]),
            (
                "warn",
                "it is \"late\"",
                r#"{"listen-urls":["http://a:1"],"took":"1","name":"a\"b"}"#
            )
        );
        assert_eq!(logged(Format::Console, || tracing::info!("x")).split('\t').count(), 4);
    }
}
