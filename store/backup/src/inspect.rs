//! The `list` and `verify` commands.

use std::collections::BTreeMap;
use std::pin::pin;

use chrono::{SecondsFormat, Utc};
use detcd_backup_policy::changes::{Catalog, Chain, Moment};
use detcd_ctl::offline::verify::Verdict;
use futures_util::TryStreamExt as _;

use crate::flags::{LocationFlags, Verify};
use crate::location::Location;
use crate::output::say;

pub(crate) async fn list(place: &LocationFlags) -> Result<(), String> {
    let (location, mut series) = (Location::new(place)?, BTreeMap::<_, Vec<_>>::new());
    for (backup, bytes) in location.list().await? {
        let time = backup.time.to_rfc3339_opts(SecondsFormat::Secs, true);
        say(&format!("{time} {bytes:>12} {backup}"));
        series.entry(backup.label.clone()).or_default().push(backup);
    }
    for (label, backups) in series {
        let catalog = location.catalog(backups).await?;
        for range in catalog.revisions() {
            say(&format!(
                "{label}: revisions {} to {} can be restored",
                range.start(),
                range.end()
            ));
        }
        for range in catalog.times() {
            say(&format!("{label}: times {} to {} can be restored", range.start(), range.end()));
        }
        gaps(&catalog).iter().for_each(|gap| say(&format!("{label}: {gap}")));
    }
    Ok(())
}

fn gaps(catalog: &Catalog) -> Vec<String> {
    let missing = catalog.gaps().into_iter();
    let missing =
        missing.map(|gap| format!("revisions {} to {} are not stored", gap.start(), gap.end()));
    catalog.0.iter().filter_map(Chain::cut).chain(missing).map(|it| format!("gap: {it}")).collect()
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
    let mut catalog = location.catalog(backups.clone()).await?;
    catalog.0.retain(|chain| chain.is_cut || !chain.files.is_empty());
    let mut skipped = catalog.0.len().saturating_sub(checked);
    // An older chain reaches further until the newest one has caught up.
    if let Ok(latest) = catalog.route(Moment::Latest) {
        skipped = skipped.min(catalog.0.partition_point(|chain| chain.backup < latest.backup));
    }
    catalog.0.drain(..skipped);
    verify_changes(&location, &catalog).await?;
    catalog.check_dates(Utc::now().into())?;
    // Skip backups that are dated in the future. They would satisfy `--max-age` even after backups have stopped.
    let age = backups.iter().find_map(|backup| backup.age(Utc::now()));
    if flags.max_age.is_some_and(|limit| age.is_none_or(|age| age > limit)) {
        return Err("no backup was saved within --max-age".to_owned());
    }
    Ok(())
}

async fn verify_changes(location: &Location, catalog: &Catalog) -> Result<(), String> {
    let mut problems = gaps(catalog);
    for Chain { backup, files, .. } in &catalog.0 {
        let (mut files, mut good) = (pin!(location.fetch_changes(backup, files.clone())), None);
        while let Ok(Some((name, _))) = files.try_next().await.map_err(|it| problems.push(it)) {
            good = Some(name.revision);
        }
        if let Some(revision) = good {
            say(&format!("the changes after {backup} are good up to revision {revision}"));
        }
    }
    problems.iter().for_each(|problem| say(problem));
    if problems.is_empty() {
        Ok(())
    } else {
        Err("changes are missing, damaged or unreadable".to_owned())
    }
}
