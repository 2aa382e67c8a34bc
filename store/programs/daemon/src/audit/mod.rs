//! The flags of the audit log.

mod file;

use std::sync::Arc;

use detcd_audit::{Filter, Patterns};
use detcd_node::runtime::Disk;
use detcd_node::runtime::tokio::TokioRuntime;

use self::file::RotatedFile;
use crate::log_rotation::Rotation;

pub(crate) type AuditLog = detcd_audit::AuditLog<TokioRuntime>;

/// The settings of the audit log.
#[derive(Debug, Clone)]
pub(crate) struct Audit {
    path: String,
    filter: Filter,
    rotation: Option<Rotation>,
}

impl Audit {
    /// `value` returns the value of a flag. The result is `None` if the audit log is off.
    pub(crate) fn parse<'a>(
        value: impl Fn(&'static str) -> &'a str,
    ) -> Result<Option<Self>, String> {
        let path = value("audit-log-path").to_owned();
        // Users may expect these names to select stdout or stderr, as in `--log-outputs` or in Kubernetes' audit flag.
        // Reject them instead of creating a file with such a name.
        if ["-", "stdout", "stderr"].contains(&path.as_str()) {
            return Err(format!("--audit-log-path must name a file, not the stream {path:?}"));
        }
        let option = |name| match value(name) {
            given if path.is_empty() && !given.is_empty() => {
                Err(format!("--{name} needs --audit-log-path"))
            }
            given => Ok(given),
        };
        let filter = Filter {
            users: Patterns::parse(option("audit-log-users")?, option("audit-log-exclude-users")?),
            prefixes: Patterns::parse(
                option("audit-log-prefixes")?,
                option("audit-log-exclude-prefixes")?,
            ),
        };
        let json = option("audit-log-rotation-config-json")?;
        let rotation = (!json.is_empty()).then(|| Rotation::parse(json)).transpose();
        let rotation =
            rotation.map_err(|problem| format!("--audit-log-rotation-config-json: {problem}"))?;
        Ok((!path.is_empty()).then_some(Self { path, filter, rotation }))
    }

    pub(crate) fn check_file(&self) -> Result<(), String> {
        let opened = file::open(self.path.as_ref());
        opened.map(drop).map_err(|error| format!("--audit-log-path: {}: {error}", self.path))
    }

    /// Starts the writer. `disk` is the locked folder with the member's database.
    pub(crate) async fn start(self, disk: Arc<dyn Disk>) -> Result<AuditLog, String> {
        let failed = |error| format!("cannot start the audit log: {error}");
        let file = RotatedFile::new(self.path.into(), self.rotation).map_err(failed)?;
        AuditLog::start(Arc::new(file), self.filter, disk).await.map_err(failed)
    }
}
