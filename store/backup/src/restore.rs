//! The `restore` command.

use detcd_backup_policy::Backup;
use detcd_ctl::offline::{self, cli::Snapshot, verify::Verdict};

use crate::flags::Restore;
use crate::location::Location;
use crate::output::{message, say, warn};

/// Restores the newest undamaged backup that the flags allow. A read error aborts the restore instead of falling back
/// to an older backup: the error may hit only one member, which would then restore different data than its peers.
pub(crate) async fn run(flags: &Restore) -> Result<(), String> {
    let location = Location::new(&flags.place)?;
    for backup in candidates(flags, &location).await? {
        let file = location.fetch(&backup).await?;
        match &file.verdict {
            Verdict::Good { revision } => {
                let mut member = flags.member.clone();
                member.arguments = vec![file.path.display().to_string()];
                offline::snapshot(&Snapshot::Restore(member), "simple").await.map_err(message)?;
                say(&format!("restored {backup}, revision {revision}"));
                return Ok(());
            }
            Verdict::Damaged(damage) => warn(&format!("skipping the damaged {backup}: {damage}")),
        }
    }
    Err("no good backup matches; `detcd backup verify --all` shows the good ones".to_owned())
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
