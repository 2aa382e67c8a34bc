//! Appends a cluster's changes to one chain.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::leasepb::Lease;
use detcd_runtime::Runtime;
use prost::Message as _;

use super::feed::{Feed, Setback};
use super::file::{Changes, LastChange, State};
use super::probe::{Probe, read_leases};
use super::summary::Leases;
use super::{ChangeSite, FileName, Summary, Time};
use crate::Backup;

const PROBE_PAUSE: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// An idle cluster gets a mark this often. Only the marks tell it from a cluster whose job is dead.
const IDLE_PAUSE: Duration = Duration::from_secs(5);
/// A revision that took longer to read may have been outdated for too long to stand for a time.
const DELAY_MAX: Duration = Duration::from_secs(2);
/// The time limit of a call. It grows with each timeout, so a silent member is left soon but a slow cluster is recorded.
const PATIENCE_MIN: Duration = Duration::from_secs(2);
const PATIENCE_MAX: Duration = Duration::from_secs(30);
const WRITE_LIMIT: Duration = Duration::from_secs(120);
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// The last file that a recorder has stored. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Progress(Arc<Mutex<FileName>>);

impl Progress {
    pub(super) fn get(&self) -> FileName {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, name: FileName) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = name;
    }
}

pub(super) struct Recorder {
    pub(super) backup: Backup,
    pub(super) first: FileName,
    pub(super) last: FileName,
    pub(super) progress: Progress,
    /// The content of `last`, until it is stored. Repeating a write with the same bytes is harmless.
    unwritten: Option<Bytes>,
    state: State,
    /// The leases of the last mark. Unknown after a restart.
    leases: Option<Leases>,
    unchanged_until: Time,
    feed: Option<Feed>,
    /// Selects the endpoint.
    turn: usize,
    /// The number of probes that have succeeded.
    probes: usize,
    patience: Duration,
    warned: Option<Time>,
}

impl Recorder {
    /// Starts recording the changes after a snapshot. The job requested that snapshot at `time`.
    pub(super) fn begin(backup: Backup, time: Time, summary: Summary) -> Self {
        let Summary { revision, state, leases, .. } = summary;
        let first = FileName { time, revision, ..FileName::default() };
        let mut recorder = Self::after(backup, first, first, state.clone());
        recorder.append(first, Changes { state, ..lease_changes(None, &leases) });
        Self { first: recorder.last, leases: Some(leases), ..recorder }
    }

    /// Continues after the file `last`, which ends with `state`.
    pub(super) fn after(backup: Backup, first: FileName, last: FileName, state: State) -> Self {
        Self {
            backup,
            first,
            last,
            progress: Progress::default(),
            unwritten: None,
            state,
            leases: None,
            unchanged_until: last.time,
            feed: None,
            turn: 0,
            probes: 0,
            patience: PATIENCE_MIN,
            warned: None,
        }
    }

    /// Makes one attempt to store the next second. With `must_mark`, an unchanged state gets a mark too.
    /// Fails, with the reason, only if the chain cannot be continued.
    pub(super) async fn advance<R: Runtime>(
        &mut self,
        site: &impl ChangeSite,
        must_mark: bool,
    ) -> Result<(), String> {
        let began = Time::now::<R>();
        let outcome = Box::pin(self.attempt::<R>(site, must_mark)).await;
        let now = Time::now::<R>();
        match outcome {
            Ok(()) => {
                self.patience = (self.patience * 3 / 4).max(PATIENCE_MIN);
                if self.warned.take().is_some() {
                    site.say(&format!("storing changes again, revision {}", self.last.revision));
                }
            }
            Err(Setback::Passing(problem)) => {
                if self.warned.is_none_or(|warned| now.since(warned) >= WARNING_PAUSE) {
                    site.warn(&format!("cannot store changes: {problem}; trying again"));
                    self.warned = Some(now);
                }
                if self.unwritten.is_none() && now.since(began) >= self.patience / 2 {
                    self.patience = (self.patience + PATIENCE_MIN / 2).min(PATIENCE_MAX);
                }
                R::sleep(RETRY_PAUSE).await;
            }
            Err(Setback::Final(reason)) => return Err(reason),
        }
        Ok(())
    }

    async fn attempt<R: Runtime>(
        &mut self,
        site: &impl ChangeSite,
        must_mark: bool,
    ) -> Result<(), Setback> {
        self.write::<R>(site).await?;
        let (mut feed, listened) = match self.feed.take() {
            Some(feed) => listen::<R>(feed).await,
            None => (self.open::<R>(site).await?, Ok(())),
        };
        let outcome = match listened {
            Ok(()) => self.reach_present::<R>(site, &mut feed, must_mark).await,
            failed => failed,
        };
        match outcome {
            Ok(()) => self.feed = Some(feed),
            Err(Setback::Passing(_)) if self.unwritten.is_none() => self.keep_received(feed),
            Err(_) => return outcome,
        }
        self.write::<R>(site).await?;
        outcome
    }

    async fn reach_present<R: Runtime>(
        &mut self,
        site: &impl ChangeSite,
        feed: &mut Feed,
        must_mark: bool,
    ) -> Result<(), Setback> {
        let stored = (&self.state, self.leases.as_ref());
        let probe =
            Probe::take::<R>(site, &*feed.member, stored, self.probes, self.patience).await?;
        self.probes += 1;
        if probe.revision < feed.revision {
            return Err(Setback::other_history());
        }
        if self.unchanged_until.since(probe.time) > DELAY_MAX {
            return Err(Setback::Final("the clock of this machine was set back".to_owned()));
        }
        while feed.revision < probe.revision {
            if feed.is_full() {
                self.store_keys::<R>(site, feed).await?;
            }
            let received = R::timeout(self.patience, feed.receive()).await;
            received.map_err(|_| "the watch sends no events".to_owned())??;
        }
        if probe.delay > DELAY_MAX || probe.is_outdated {
            self.store_keys::<R>(site, feed).await?;
        } else {
            self.mark::<R>(feed, probe, must_mark).await?;
        }
        Ok(())
    }

    /// Keeps the events of a member that has failed. The cluster may be lost, or may compact them before the next watch.
    fn keep_received(&mut self, mut feed: Feed) {
        // Only a member could tell the TTL of a new lease.
        let revision = feed.revision_before(|event| is_new(event.lease, self.leases.as_ref()));
        let events = feed.take(revision);
        // The failed step may have taken earlier events.
        if events.first().is_some_and(|event| event.mod_revision == self.last.revision + 1) {
            let name = FileName { revision, unchanged_until: None, ..self.last };
            self.append(name, Changes { events, state: self.state.clone(), ..Changes::default() });
        }
    }

    async fn open<R: Runtime>(&mut self, site: &impl ChangeSite) -> Result<Feed, Setback> {
        let members = site.members().await?;
        let place =
            self.turn.checked_rem(members.len()).ok_or("there is no endpoint".to_owned())?;
        let (name, member) = &members[place];
        self.turn += 1;
        let connected = R::timeout(self.patience, site.connect(member)).await;
        let member = connected.map_err(|_| format!("{name} does not answer"))??;
        Feed::open::<R>(member, self.last.revision, &self.state.last_change, self.patience).await
    }

    /// Stores the waiting events in a file that is no mark.
    async fn store_keys<R: Runtime>(
        &mut self,
        site: &impl ChangeSite,
        feed: &mut Feed,
    ) -> Result<(), String> {
        if feed.revision > self.last.revision {
            let name = FileName { revision: feed.revision, unchanged_until: None, ..self.last };
            let events = feed.take(name.revision);
            let mut changes = Changes { events, state: self.state.clone(), ..Changes::default() };
            add_used_leases::<R>(&mut changes, feed, self.leases.as_ref(), self.patience).await?;
            self.append(name, changes);
        }
        self.write::<R>(site).await
    }

    async fn mark<R: Runtime>(
        &mut self,
        feed: &mut Feed,
        probe: Probe,
        must_mark: bool,
    ) -> Result<(), String> {
        let Probe { revision, time, state, leases, users, .. } = probe;
        let time = time.max(Time(self.unchanged_until.0 + 1));
        if self.last.is_mark() && revision == self.last.revision && state == self.state {
            self.unchanged_until = time;
            let has_same_leases = self.leases.as_ref() == Some(&leases);
            if !must_mark && has_same_leases && time.since(self.last.time) < IDLE_PAUSE {
                return Ok(());
            }
        }
        let events = feed.take(revision);
        let mut changes =
            Changes { events, users, state, ..lease_changes(self.leases.as_ref(), &leases) };
        add_used_leases::<R>(&mut changes, feed, Some(&leases), self.patience).await?;
        let unchanged_until = Some(std::mem::replace(&mut self.unchanged_until, time));
        self.append(FileName { time, revision, unchanged_until, ..self.last }, changes);
        self.leases = Some(leases);
        Ok(())
    }

    fn append(&mut self, name: FileName, mut changes: Changes) {
        assert!(self.unwritten.is_none(), "the previous file is stored");
        if let Some(event) = changes.events.last() {
            changes.state.last_change = LastChange::of(event);
        }
        let content = changes.encode_to_vec();
        self.last =
            FileName { previous: self.last.checksum, ..name }.sealed(&self.backup, &content);
        (self.state, self.unwritten) = (changes.state, Some(content.into()));
    }

    async fn write<R: Runtime>(&mut self, site: &impl ChangeSite) -> Result<(), String> {
        let Some(content) = self.unwritten.clone() else { return Ok(()) };
        let written =
            R::timeout(WRITE_LIMIT, site.write_changes(&self.backup, self.last, content)).await;
        written.map_err(|_| format!("a write took longer than {WRITE_LIMIT:?}"))??;
        self.unwritten = None;
        self.progress.set(self.last);
        Ok(())
    }
}

/// Receives events until the next probe. An unread watch would fall behind, and a compaction could then cancel it.
async fn listen<R: Runtime>(mut feed: Feed) -> (Feed, Result<(), Setback>) {
    let filling = async {
        while !feed.is_full() {
            feed.receive().await?;
        }
        Ok(())
    };
    let filled = R::timeout(PROBE_PAUSE, filling).await;
    (feed, filled.unwrap_or(Ok(())))
}

fn is_new(lease: i64, known: Option<&Leases>) -> bool {
    lease != 0 && known.is_none_or(|known| !known.contains_key(&lease))
}

async fn add_used_leases<R: Runtime>(
    changes: &mut Changes,
    feed: &mut Feed,
    known: Option<&Leases>,
    patience: Duration,
) -> Result<(), String> {
    let new =
        changes.events.iter().map(|event| event.lease).filter(|id| is_new(*id, known)).collect();
    changes.used =
        read_leases::<R>(&*feed.member, new, patience).await?.iter().map(lease).collect();
    Ok(())
}

fn lease_changes(before: Option<&Leases>, now: &Leases) -> Changes {
    let granted = now.iter().filter(|(id, ttl)| before.and_then(|it| it.get(id)) != Some(ttl));
    let revoked = before.into_iter().flat_map(Leases::keys).filter(|id| !now.contains_key(id));
    Changes {
        has_all_leases: before.is_none(),
        granted: granted.map(lease).collect(),
        revoked: revoked.copied().collect(),
        ..Changes::default()
    }
}

fn lease((&id, &ttl): (&i64, &i64)) -> Lease {
    Lease { id, ttl, remaining_ttl: 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_with_another_ttl_is_granted_again() {
        let (before, now) = (Leases::from([(1, 5), (2, 5)]), Leases::from([(1, 5), (2, 9)]));
        let Changes { granted, revoked, .. } = lease_changes(Some(&before), &now);
        assert_eq!((granted, revoked), (vec![lease((&2, &9))], Vec::new()));
    }
}
