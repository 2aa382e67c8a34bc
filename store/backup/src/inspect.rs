//! The `list` and `verify` commands.

use chrono::{SecondsFormat, Utc};
use detcd_ctl::offline::verify::Verdict;

use crate::flags::{LocationFlags, Verify};
use crate::location::Location;
use crate::output::say;

pub(crate) async fn list(place: &LocationFlags) -> Result<(), String> {
    for (backup, bytes) in Location::new(place)?.list().await? {
        let time = backup.time.to_rfc3339_opts(SecondsFormat::Secs, true);
        say(&format!("{time} {bytes:>12} {backup}"));
    }
    Ok(())
}

pub(crate) async fn verify(flags: &Verify) -> Result<(), String> {
    let location = Location::new(&flags.place)?;
    let backups = location.series().await?;
    let checked = if flags.all { backups.len() } else { 1 };
    let mut good = 0;
    for backup in backups.iter().take(checked) {
        match location.fetch(backup).await.map(|file| file.verdict) {
            Ok(Verdict::Good { revision }) => {
                good += 1;
                say(&format!("{backup} is good, revision {revision}"));
            }
            Ok(Verdict::Damaged(damage)) => say(&format!("{backup} is damaged: {damage}")),
            Err(problem) => say(&problem),
        }
    }
    if good < checked {
        return Err(format!("damaged or unreadable backups: {} of {checked}", checked - good));
    }
    // Skip backups that are dated in the future. They would satisfy `--max-age` even after backups have stopped.
    let age = backups.iter().find_map(|backup| backup.age(Utc::now()));
    if flags.max_age.is_some_and(|limit| age.is_none_or(|age| age > limit)) {
        return Err("no backup was saved within --max-age".to_owned());
    }
    Ok(())
}
