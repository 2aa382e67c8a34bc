//! The `list` and `verify` commands.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::{SecondsFormat, Utc};
use detcd_backup_policy::Backup;
use detcd_backup_policy::changes::{Moment, Survey, Time};

use crate::flags::{List, Verify};
use crate::location::Location;
use crate::metrics;
use crate::output::say;
use crate::reader::Reader;

pub(crate) async fn list(flags: &List) -> Result<(), String> {
    let (location, mut series) = (Location::new(&flags.place)?, BTreeMap::<_, Vec<_>>::new());
    for (backup, bytes) in location.list().await? {
        let time = backup.time.to_rfc3339_opts(SecondsFormat::Secs, true);
        say(&format!("{time} {bytes:>12} {backup}"));
        series.entry(backup.label.clone()).or_default().push(backup);
    }
    let (reader, mut outcome) = (Reader::new(&location, None).await?, Ok(()));
    for (label, backups) in series {
        match moments(&reader, backups, flags.quick).await {
            Ok(lines) => lines.iter().for_each(|line| say(&format!("{label}: {line}"))),
            Err(problem) => outcome = outcome.and(Err(problem)),
        }
    }
    outcome
}

async fn moments(
    reader: &Reader<'_>,
    backups: Vec<Backup>,
    is_quick: bool,
) -> Result<Vec<String>, String> {
    let mut survey = reader.survey(backups.clone()).await?;
    for backup in backups.iter().filter(|_| !is_quick) {
        let unread = |problem| format!("{problem}; --quick lists the moments without reading them");
        survey.check_changes(backup).await.map_err(unread)?;
    }
    let (catalog, mut lines) = (survey.catalog(), Vec::new());
    let verdict = if is_quick { "are stored, but were not checked" } else { "can be restored" };
    for range in catalog.revisions() {
        lines.push(format!("revisions {} to {} {verdict}", range.start(), range.end()));
    }
    for range in catalog.ambiguous() {
        let (start, end) = range.into_inner();
        lines.push(format!("revisions {start} to {end} were used twice, so give a time"));
    }
    for range in catalog.times() {
        lines.push(format!("times {} to {} {verdict}", range.start(), range.end()));
    }
    lines.extend(survey.problems());
    Ok(lines)
}

pub(crate) async fn verify(flags: &Verify) -> Result<(), String> {
    let mut newest = None;
    let outcome = check(flags, &mut newest).await;
    let Some(path) = &flags.metrics_file else { return outcome };
    let written = metrics::write(path, &flags.place, newest, outcome.is_ok());
    match (outcome, written) {
        (Err(problem), Err(other)) => Err(format!("{problem}; {other}")),
        (outcome, written) => outcome.and(written),
    }
}

/// Sets `newest` even if other files are damaged.
async fn check(flags: &Verify, newest: &mut Option<(Time, Duration)>) -> Result<(), String> {
    let location = Location::new(&flags.place)?;
    let backups = location.series().await?;
    let (reader, now) = (Reader::new(&location, None).await?, Utc::now());
    let mut survey = reader.survey(backups.clone()).await?;
    let count = if flags.all { backups.len() } else { 1 };
    let snapshots = check_snapshots(&mut survey, &backups[..count]).await;
    let found = survey.newest().await.map(|found| *newest = found);
    snapshots?;
    let has_changes = check_changes(&mut survey, flags.all).await?;
    found?;

    if let Some(limit) = flags.max_age
        && newest.is_none_or(|(_, age)| age > limit)
    {
        return Err(match newest.filter(|_| has_changes) {
            Some((time, _)) => format!(
                "the newest restorable moment is {time}, which is older than --max-age; \
                 check that the job runs, and read its log"
            ),
            None => "no backup was saved within --max-age".to_owned(),
        });
    }
    // Skip backups that are dated in the future. They would pass even after backups have stopped.
    let age = backups.iter().find_map(|backup| backup.age(now));
    if flags.max_snapshot_age.is_some_and(|limit| age.is_none_or(|age| age > limit)) {
        return Err(
            "no snapshot was saved within --max-snapshot-age; read the job's log".to_owned()
        );
    }
    Ok(())
}

async fn check_snapshots(
    survey: &mut Survey<'_, Reader<'_>>,
    backups: &[Backup],
) -> Result<(), String> {
    let mut bad = 0;
    for backup in backups {
        let verdict = survey.check_snapshot(backup).await;
        bad += usize::from(matches!(verdict, Err(_) | Ok(Some(Err(_)))));
        say(&match verdict {
            Ok(Some(Ok(revision))) => format!("{backup} is good, revision {revision}"),
            Ok(Some(Err(damage))) => format!("{backup} is damaged: {damage}"),
            Ok(None) => format!("{backup} was removed meanwhile"),
            Err(problem) => problem,
        });
    }
    match bad {
        0 => Ok(()),
        _ => Err(format!("damaged or unreadable backups: {bad} of {}", backups.len())),
    }
}

/// Returns whether any changes are stored.
async fn check_changes(survey: &mut Survey<'_, Reader<'_>>, all: bool) -> Result<bool, String> {
    let latest = survey.route(Moment::Latest).await;
    let chains = survey.catalog().0.into_iter().filter(|it| it.is_cut || !it.files.is_empty());
    let mut backups = Vec::from_iter(chains.map(|chain| chain.backup));
    backups.dedup();
    let Some(newest) = backups.last() else { return Ok(false) };
    if !all {
        // An older chain reaches further until the newest one has caught up.
        let first = latest.as_ref().map_or(newest, |route| newest.min(&route.backup)).clone();
        backups.retain(|backup| *backup >= first);
        survey.skip_to(&first);
    }
    let mut problems = Vec::new();
    for backup in &backups {
        match survey.check_changes(backup).await {
            Ok(Some(end)) => {
                say(&format!("the changes after {backup} are good up to revision {end}"))
            }
            Ok(None) => {}
            Err(problem) => problems.push(problem),
        }
    }
    problems.extend(survey.problems());
    problems.iter().for_each(|problem| say(problem));
    if !problems.is_empty() {
        return Err("changes are missing, damaged or unreadable".to_owned());
    }
    latest.map(|_| true)
}
