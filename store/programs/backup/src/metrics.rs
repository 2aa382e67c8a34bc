//! The result of `verify` in Prometheus's text format. The job does not report it, because a dead job reports nothing.

use std::fmt::Write as _;
use std::fs::Permissions;
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use detcd_backup_policy::changes::Time;

use crate::flags::LocationFlags;

pub(crate) fn write(
    path: &Path,
    place: &LocationFlags,
    newest: Option<(Time, Duration)>,
    has_passed: bool,
) -> Result<(), String> {
    let location = place.location.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
    let label = place.label.as_deref().unwrap_or_default();
    let gauges = [
        (
            "restorable_timestamp_seconds",
            "The time of the newest restorable moment, or 0.",
            newest.map_or("0".to_owned(), |(Time(time), _)| (time as f64 / 1000.0).to_string()),
        ),
        (
            "restorable_age_seconds",
            "The age of the newest restorable moment when verify began.",
            newest.map_or("+Inf".to_owned(), |(_, age)| format!("{:.3}", age.as_secs_f64())),
        ),
        ("verify_success", "Whether verify passed.", u8::from(has_passed).to_string()),
    ];
    let mut text = String::new();
    for (name, help, value) in gauges {
        let name = format!("detcd_backup_{name}");
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge");
        let _ = writeln!(text, "{name}{{location=\"{location}\",label=\"{label}\"}} {value}");
    }
    replace(path, &text).map_err(|error| {
        format!(
            "cannot write {}: {error}; give --metrics-file a file in a writable folder",
            path.display()
        )
    })
}

/// A collector never sees half a file, and may run as another user.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    // A rename would replace a device or a link, such as `/dev/stdout`.
    if path.symlink_metadata().is_ok_and(|found| !found.is_file()) {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(text.as_bytes())?;
    file.as_file().set_permissions(Permissions::from_mode(0o644))?;
    file.persist(path)?;
    Ok(())
}
