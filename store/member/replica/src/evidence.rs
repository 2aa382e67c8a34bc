//! What a member knows against its own data: the members that have other data, and whether its state is only a copy.
//! It also notes which of its alarms it may clear.
//!
//! Empty files keep this knowledge across restarts. Their names are their whole content, so each change is atomic.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_runtime::{Disk, Runtime};
use tokio::sync::Notify;

const COPY: &str = "unconfirmed-copy";
const RECENT_CONFLICT: &str = "recent-conflict";
const CLIENT_ALARM: &str = "nospace-by-client";
/// The other member's id, its generation and the conflict's suffix follow.
const DISPUTE: &str = "dispute-";

/// How another member's data differs, from the weakest evidence to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Conflict {
    /// It belongs to another cluster, and this member's cluster was restored or forced.
    Lineage,
    /// Its snapshot has other rows at revisions that this member has.
    Rows,
    /// It has another state after the same entry.
    State,
    /// It has committed other entries.
    History,
}

impl Conflict {
    const ALL: [Self; 4] = [Self::Lineage, Self::Rows, Self::State, Self::History];

    fn suffix(self) -> &'static str {
        match self {
            Self::Lineage => "-lineage",
            Self::Rows => "-rows",
            Self::State => "",
            Self::History => "-history",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Dispute {
    pub conflict: Conflict,
    /// The generation of the other member's data directory.
    pub generation: u64,
}

impl Dispute {
    /// A dispute with the other member's present directory. A member that lags may not know that generation, so the
    /// next report fills it in.
    pub fn with_present_data(conflict: Conflict) -> Self {
        Self { conflict, generation: u64::MAX }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Findings {
    /// By the other member's id.
    pub disputes: BTreeMap<u64, Dispute>,
    /// Whether the state came in a snapshot, and no check has confirmed it since.
    pub is_copy: bool,
    /// Whether this member has recently seen other data. If so, it ends CORRUPT alarms that prove to be wrong.
    pub has_recent_conflict: bool,
    /// Whether a client has raised this member's NOSPACE alarm. If so, the member does not clear it.
    pub has_client_alarm: bool,
    /// How many checks were asked for. Equal fingerprints prove nothing until a check has begun after the last request.
    pub checks_wanted: u64,
}

impl Findings {
    /// Records evidence that the fingerprints may not show.
    pub fn add(&mut self, member: u64, dispute: Dispute) {
        let known = self.disputes.entry(member).or_insert_with(|| {
            self.checks_wanted += 1;
            dispute
        });
        known.conflict = known.conflict.max(dispute.conflict);
    }

    pub fn note_copy(&mut self) {
        self.is_copy = true;
        self.checks_wanted += 1;
    }

    fn file_names(&self) -> BTreeSet<String> {
        let names = self
            .disputes
            .iter()
            .map(|(id, it)| format!("{DISPUTE}{id:x}-{}{}", it.generation, it.conflict.suffix()));
        let flags = [
            (self.is_copy, COPY),
            (self.has_recent_conflict, RECENT_CONFLICT),
            (self.has_client_alarm, CLIENT_ALARM),
        ];
        names.chain(flags.into_iter().filter(|it| it.0).map(|it| it.1.to_owned())).collect()
    }

    fn from_file_names(names: &[String]) -> Self {
        let dispute = |name: &String| {
            let (id, rest) = name.strip_prefix(DISPUTE)?.split_once('-')?;
            let dispute = Conflict::ALL.into_iter().find_map(|conflict| {
                let generation = rest.strip_suffix(conflict.suffix())?.parse().ok()?;
                Some(Dispute { conflict, generation })
            })?;
            Some((u64::from_str_radix(id, 16).ok()?, dispute))
        };
        let is_copy = names.iter().any(|name| name == COPY);
        let mut findings = Self { is_copy, checks_wanted: u64::from(is_copy), ..Self::default() };
        findings.has_recent_conflict = names.iter().any(|name| name == RECENT_CONFLICT);
        findings.has_client_alarm = names.iter().any(|name| name == CLIENT_ALARM);
        names.iter().filter_map(dispute).for_each(|(id, dispute)| findings.add(id, dispute));
        findings
    }
}

#[derive(Debug)]
struct Files {
    disk: Arc<dyn Disk>,
    /// The durable files of the findings; `None` after an interrupted change.
    names: Option<BTreeSet<String>>,
}

/// Whether a file holds a finding.
pub fn owns(name: &str) -> bool {
    [COPY, RECENT_CONFLICT, CLIENT_ALARM].contains(&name) || name.starts_with(DISPUTE)
}

/// Whether a data directory with these files has data that other members dispute.
pub fn has_disputes(names: &[String]) -> bool {
    !Findings::from_file_names(names).disputes.is_empty()
}

/// Replaces all findings in a data directory that is about to get a copy of another member's state. Blocks the thread.
pub fn begin_copy(disk: &dyn Disk) -> io::Result<()> {
    replace_files(disk, &[COPY.to_owned()].into())
}

fn replace_files(disk: &dyn Disk, names: &BTreeSet<String>) -> io::Result<()> {
    assert!(names.iter().all(|name| owns(name)), "a later change can remove every finding's file");
    names.iter().try_for_each(|name| disk.open(name, true).map(drop))?;
    for name in disk.list()?.iter().filter(|it| owns(it) && !names.contains(*it)) {
        disk.remove(name)?;
    }
    disk.sync_dir()
}

#[derive(Debug, Default)]
pub struct Evidence {
    findings: Mutex<Findings>,
    files: tokio::sync::Mutex<Option<Files>>,
    suspicion: Notify,
}

impl Evidence {
    fn lock(&self) -> MutexGuard<'_, Findings> {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the findings from the data directory, which has the files `names`. Later findings are stored there.
    pub async fn load(&self, disk: Arc<dyn Disk>, names: &[String]) {
        assert!(self.files.lock().await.is_none(), "the findings are loaded once");
        assert_eq!(self.findings(), Findings::default(), "loading overwrites no finding");
        let findings = Findings::from_file_names(names);
        *self.files.lock().await = Some(Files { disk, names: Some(findings.file_names()) });
        *self.lock() = findings;
    }

    pub fn findings(&self) -> Findings {
        self.lock().clone()
    }

    /// Changes the findings in memory. [`Self::store`] makes the change durable.
    pub fn change<T>(&self, change: impl FnOnce(&mut Findings) -> T) -> T {
        let mut findings = self.lock();
        let (wanted, was_copy) = (findings.checks_wanted, findings.is_copy);
        let result = change(&mut findings);
        assert!(findings.checks_wanted >= wanted, "a request for a check is never withdrawn");
        let is_new_copy = findings.is_copy && !was_copy;
        assert!(!is_new_copy || findings.checks_wanted > wanted, "a new copy needs a new check");
        result
    }

    pub async fn store<R: Runtime>(&self) -> io::Result<()> {
        let mut files = self.files.lock().await;
        let wanted = self.lock().file_names();
        let Some(files) = files.as_mut().filter(|it| it.names.as_ref() != Some(&wanted)) else {
            return Ok(());
        };
        assert_eq!(
            Findings::from_file_names(&Vec::from_iter(wanted.clone())).file_names(),
            wanted,
            "a restart reads the findings that were stored"
        );
        files.names = None;
        let (disk, names) = (Arc::clone(&files.disk), wanted.clone());
        R::blocking(move || replace_files(&*disk, &names)).await?;
        files.names = Some(wanted);
        Ok(())
    }

    /// Asks for a comparison with the other members, without waiting for the next regular one.
    pub fn suspect(&self) {
        self.suspicion.notify_one();
    }

    /// Waits for a call of [`Self::suspect`]. Only one task may wait.
    pub async fn suspected(&self) {
        self.suspicion.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_keep_all_findings() {
        let mut findings = Findings { is_copy: true, ..Findings::default() };
        for (member, conflict) in [1, 2, 3, 0xab].into_iter().zip(Conflict::ALL) {
            findings.add(member, Dispute { conflict, generation: 12 });
        }
        let mut names: Vec<_> = findings.file_names().into_iter().collect();
        let disputes =
            ["dispute-1-12-lineage", "dispute-2-12-rows", "dispute-3-12", "dispute-ab-12-history"];
        assert_eq!(names, [&disputes[..], &["unconfirmed-copy"]].concat());
        names.extend(["dispute-", "dispute-ab-notes", "state.redb"].map(String::from));
        let found = Findings::from_file_names(&names);
        assert_eq!((found.disputes, found.is_copy), (findings.disputes, true));
        assert_eq!(Findings::from_file_names(&[]), Findings::default());
    }
}
