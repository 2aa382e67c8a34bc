//! The `restore` command.

use std::fs::File;
use std::path::Path;

use detcd_backup_policy::Backup;
use detcd_backup_policy::changes::{Moment, Replay, Route};
use detcd_ctl::offline::{self, cli::Snapshot, verify::Verdict};

use crate::flags::Restore;
use crate::location::Location;
use crate::moment::MomentFiles;
use crate::output::{message, say, warn};

/// Restores the newest undamaged backup that the flags allow. A read error aborts the restore instead of falling back
/// to an older backup: the error may hit only one member, which would then restore different data than its peers.
pub(crate) async fn run(flags: &Restore) -> Result<(), String> {
    let location = Location::new(&flags.place)?;
    if let Some(moment) = flags.at {
        return restore_moment(flags, &location, moment).await;
    }
    for backup in candidates(flags, &location).await? {
        let file = location.fetch(&backup).await?;
        match &file.verdict {
            Verdict::Good { revision } => {
                restore_file(flags, &file.path).await?;
                say(&format!("restored {backup}, revision {revision}"));
                let later = location.list_changes(&backup).await.unwrap_or_default();
                if later.iter().any(|name| name.revision > *revision) {
                    warn("later changes are stored but were not restored; --at restores them");
                }
                return Ok(());
            }
            Verdict::Damaged(damage) => warn(&format!("skipping the damaged {backup}: {damage}")),
        }
    }
    Err("no good backup matches; `detcd backup verify --all` shows the good ones".to_owned())
}

async fn restore_moment(
    flags: &Restore,
    location: &Location,
    moment: Moment,
) -> Result<(), String> {
    let files = MomentFiles::fetch(location, moment).await?;
    let replay =
        Replay { route: &files.route, snapshot: &files.snapshot, read: &|name| files.read(name) };
    let path = files.scratch.file();
    let failed = |error| format!("cannot write {}: {error}", path.display());
    replay.write_snapshot(&mut File::create(&path).map_err(failed)?)?;
    restore_file(flags, &path).await?;
    let Route { backup, revision, time, is_in_gap, .. } = &files.route;
    say(&format!(
        "restored revision {revision} from {backup}, with the leases and users of {time}"
    ));
    if *is_in_gap {
        warn(
            "leases and users were not observed around this revision, so they may be older than the keys",
        );
    }
    Ok(())
}

async fn restore_file(flags: &Restore, snapshot: &Path) -> Result<(), String> {
    let mut member = flags.member.clone();
    member.arguments = vec![snapshot.display().to_string()];
    offline::snapshot(&Snapshot::Restore(member), "simple").await.map(drop).map_err(message)
}

/// The backups that the flags allow, newest first.
async fn candidates(flags: &Restore, location: &Location) -> Result<Vec<Backup>, String> {
    if let Some(name) = flags.member.arguments.first() {
        let unknown = || format!("{name:?} is not a name that `detcd backup list` shows");
        return Ok(vec![Backup::parse(name).ok_or_else(unknown)?]);
    }
    let mut backups = location.series().await?;
    backups.retain(|backup| flags.before.is_none_or(|limit| backup.time <= limit));
    Ok(backups)
}
