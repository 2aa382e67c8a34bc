//! The `migrate` command. detcd's files do not depend on etcd's storage version, so that version is only checked.

use std::path::Path;
use std::time::Duration;

use detcd_runtime::Disk as _;
use detcd_runtime::tokio::{MemberFolders, ReadOnlyDirectory, TokioRuntime};
use detcd_storage::{Format, Storage};

use super::cli::Migrate;
use super::defrag;
use crate::failure::{Failure, Result};

/// `OLDEST..=NEWEST` are the etcd storage versions that detcd knows, as (major, minor).
const OLDEST: (u64, u64) = (3, 5);
const NEWEST: (u64, u64) = (3, 7);

pub(super) fn migrate(migrate: &Migrate) -> Result<()> {
    let (major, minor) = version(&migrate.target_version).map_err(Failure::arguments)?;
    defrag::with_database(&migrate.data_dir, "").map_err(Failure::error)?;
    if (major, minor) > NEWEST && !migrate.force {
        let text = if major == NEWEST.0 {
            format!("version \"{major}.{}.0\" is not supported", NEWEST.1 + 1)
        } else {
            "changing major storage version is not supported".to_owned()
        };
        return Err(Failure::error(format!("cannot create migration plan: {text}")));
    }
    notice!("storage version up-to-date\t{{\"storage-version\": \"{major}.{minor}\"}}");
    Ok(())
}

/// Changes the data format of a stopped member. Waits up to `limit` for the directory's lock.
pub(super) async fn convert(data_dir: &str, number: u8, limit: Duration) -> Result<()> {
    let format = if number == Format::Redb as u8 { Format::Redb } else { Format::Segments };
    let failed = |error: &dyn std::fmt::Display| {
        Failure::error(format!("cannot convert {data_dir}: {error}"))
    };
    let mut folders = defrag::with_database(data_dir, "").map_err(Failure::error)?;
    let is_earlier = number <= Format::Segments as u8;
    if is_earlier && folders.database != folders.member {
        return Err(failed(
            &"earlier releases look for the database in member: first mount or link the disk of \
              member/snap at member instead; if member/snap is a plain folder, move its regular \
              files except lock to member",
        ));
    }
    let recorded = MemberFolders::recorded_log_place(&folders.member);
    if let Some(log) = recorded.filter(|it| !has_log(&folders.log) && has_log(it)) {
        folders = MemberFolders::find(&folders.member, Some(&log)).map_err(|it| failed(&it))?;
    }
    let disk = defrag::lock(&folders, limit).await.map_err(Failure::error)?;
    let converted = async {
        let owner = Storage::<TokioRuntime>::identify(disk.clone()).await?;
        let storage = defrag::open(disk.clone(), owner).await?;
        let converted = storage.set_format(format).await;
        storage.stop().await;
        converted
    };
    converted.await.map_err(|error| failed(&error))?;
    disk.set_log_suffix(is_earlier).map_err(|error| failed(&error))?;
    if is_earlier && !has_log(&folders.log) {
        notice!(
            "Warning: the log was not found; in its --wal-dir, the name of each file wal-NUMBER-NUMBER must end with .log"
        );
    } else if is_earlier && folders.log != folders.member {
        notice!("an earlier release needs --wal-dir {}", folders.log.display());
    }
    notice!("{data_dir} has data format {number}");
    Ok(())
}

fn has_log(folder: &Path) -> bool {
    let names = ReadOnlyDirectory::new(folder).list().unwrap_or_default();
    names.iter().any(|name| detcd_wal::is_segment(name))
}

fn version(text: &str) -> Result<(u64, u64), String> {
    let Some((major, minor)) = text.split_once('.').filter(|(_, minor)| !minor.contains('.'))
    else {
        return Err(format!("wrong target version format, expected \"X.Y\", got {text:?}"));
    };
    let number = |text: &str| {
        text.parse().map_err(|_| {
            let reason = format!("strconv.ParseInt: parsing {text:?}: invalid syntax");
            format!("failed to parse target version: {reason}")
        })
    };
    let version = (number(major)?, number(minor)?);
    if version < OLDEST {
        return Err(format!("target version {text:?} not supported. Minimal \"3.5\""));
    }
    Ok(version)
}

#[cfg(test)]
mod tests {
    use super::version;

    #[test]
    fn a_target_version_is_major_minor_and_at_least_3_5() {
        assert_eq!(version("3.6"), Ok((3, 6)));
        for (text, expected) in [
            ("3", "wrong target version format, expected \"X.Y\", got \"3\""),
            ("3.6.0", "wrong target version format, expected \"X.Y\", got \"3.6.0\""),
            (
                "x.y",
                "failed to parse target version: strconv.ParseInt: parsing \"x\": invalid syntax",
            ),
            ("3.4", "target version \"3.4\" not supported. Minimal \"3.5\""),
        ] {
            assert_eq!(version(text), Err(expected.to_owned()));
        }
    }
}
