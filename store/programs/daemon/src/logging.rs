//! Writes the log of the process to its outputs.

use std::io;
use std::sync::Arc;

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::MakeWriter;
use tracing_subscriber::fmt::writer::{BoxMakeWriter, MakeWriterExt as _};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Registry, reload};

use crate::log_file::LogFile;
use crate::log_format::Format;
use crate::log_rotation::Rotation;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Logging {
    level: LevelFilter,
    format: Format,
    outputs: Vec<Output>,
    rotation: Option<Rotation>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Output {
    Stderr,
    Stdout,
    File(String),
}

impl Logging {
    /// Parses `--log-level`, `--log-format` and `--log-outputs`.
    pub(crate) fn parse(level: &str, format: &str, outputs: &str) -> Result<Self, String> {
        let level = match level.to_lowercase().as_str() {
            "debug" => LevelFilter::DEBUG,
            "info" => LevelFilter::INFO,
            "warn" | "warning" => LevelFilter::WARN,
            "error" | "dpanic" | "panic" | "fatal" => LevelFilter::ERROR,
            _ => {
                let levels = "debug, info, warn, error, panic or fatal";
                return Err(format!("--log-level: {level:?} is not {levels}"));
            }
        };
        let format = match format {
            "json" => Format::Json,
            "console" => Format::Console,
            _ => return Err(format!("--log-format: {format:?} is neither json nor console")),
        };
        let mut parsed = Vec::new();
        for output in outputs.split(',').map(str::trim).filter(|output| !output.is_empty()) {
            let output = match output {
                // systemd forwards a service's stderr to the journal.
                "default" | "stderr" | "systemd/journal" => Output::Stderr,
                "stdout" => Output::Stdout,
                path => Output::File(path.to_owned()),
            };
            if !parsed.contains(&output) {
                parsed.push(output);
            }
        }
        if parsed.is_empty() {
            parsed.push(Output::Stderr);
        }
        Ok(Self { level, format, outputs: parsed, rotation: None })
    }

    pub(crate) fn rotate(&mut self, json: &str) -> Result<(), String> {
        if !self.outputs.iter().any(|output| matches!(output, Output::File(_))) {
            return Err(
                "--enable-log-rotation needs the path of a file in --log-outputs".to_owned()
            );
        }
        let rotation = Rotation::parse(json);
        self.rotation =
            Some(rotation.map_err(|problem| format!("--log-rotation-config-json: {problem}"))?);
        Ok(())
    }

    /// Installs the global subscriber. Fails if a log file cannot be opened.
    pub(crate) fn start(&self) -> Result<Log, String> {
        let mut writer = BoxMakeWriter::new(io::sink);
        let mut files = Vec::new();
        for output in &self.outputs {
            writer = match output {
                Output::Stderr => both(writer, io::stderr),
                Output::Stdout => both(writer, io::stdout),
                Output::File(path) => {
                    let file = LogFile::open(path.as_ref(), self.rotation).map(Arc::new);
                    let file = file.map_err(|error| format!("--log-outputs: {path}: {error}"))?;
                    files.push(file.clone());
                    both(writer, file)
                }
            };
        }
        let (reloadable, filter) = reload::Layer::new(targets(self.level));
        let layer = tracing_subscriber::fmt::layer().event_format(self.format).with_writer(writer);
        tracing_subscriber::registry().with(reloadable).with(layer).init();
        Ok(Log { filter, files, level: self.level, is_debugging: false })
    }
}

/// Controls the log while the process runs.
pub(crate) struct Log {
    filter: reload::Handle<Targets, Registry>,
    files: Vec<Arc<LogFile>>,
    level: LevelFilter,
    /// Whether the level `debug` temporarily replaces `level`.
    is_debugging: bool,
}

impl Log {
    pub(crate) fn set_level(&mut self, settings: &Logging) {
        self.level = settings.level;
        self.update_filter();
    }

    pub(crate) fn toggle_debugging(&mut self) {
        self.is_debugging = !self.is_debugging;
        self.update_filter();
        tracing::info!(enabled = self.is_debugging, "switched debug logging");
    }

    pub(crate) fn reopen(&self) {
        for error in self.files.iter().filter_map(|file| file.reopen().err()) {
            tracing::error!(%error, "cannot reopen a log file; the previous file stays in use");
        }
    }

    fn update_filter(&self) {
        let level = if self.is_debugging { LevelFilter::DEBUG } else { self.level };
        self.filter.reload(targets(level)).expect("the global subscriber is never dropped");
    }
}

fn targets(level: LevelFilter) -> Targets {
    // Quiet noisy dependencies. h2 logs every frame at debug level. openraft logs errors for ordinary events, such as a
    // request during shutdown; the member logs the failures that matter itself.
    let openraft = if level == LevelFilter::DEBUG { LevelFilter::WARN } else { LevelFilter::OFF };
    Targets::new()
        .with_default(level)
        .with_target("openraft", openraft)
        .with_target("h2", level.min(LevelFilter::INFO))
}

fn both<W>(first: BoxMakeWriter, second: W) -> BoxMakeWriter
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    BoxMakeWriter::new(first.and(second))
}
