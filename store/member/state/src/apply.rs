//! Applies log entries in order, and replaces the state with received snapshots.

use std::collections::BTreeMap;
use std::sync::RwLockWriteGuard;

use detcd_budget::Account;
use detcd_machine::{
    AlarmCommand, AlarmKind, Applied, Command, ComparedValues, Machine, Requester, Revision, Row,
    Rows,
};
use detcd_runtime::Runtime;
use detcd_storage::{Error, LastApplied};
use detcd_wal::Position;

use super::{Advanced, Core, Fingerprints, MembershipStep, State, Step};

/// The stored key versions (rows) that a command reads. They are fetched before the command is applied, because the
/// state machine does no I/O.
pub(super) struct Fetched {
    pub(super) rows: BTreeMap<Revision, Row>,
}

impl Rows for Fetched {
    fn row(&self, revision: Revision) -> Option<Row> {
        self.rows.get(&revision).cloned()
    }
}

impl<R: Runtime> State<R> {
    /// Applies the entry at `position`. For a command, calls `publish` with the result before waking the tasks that
    /// wait for the entry. An error means that the disk failed or the state is closed, and the member must stop.
    pub async fn advance(
        &self,
        position: Position,
        step: Step<'_>,
        publish: impl FnOnce(&Applied),
    ) -> Result<Advanced, Error> {
        self.storage.room().await;
        match step {
            Step::Command(by, command) => {
                self.advance_command(position, (by, command), publish).await
            }
            Step::Blank => self.advance_mark(position, None),
            Step::Membership(change) => self.advance_mark(position, Some(change)),
        }
    }

    /// Refuses all further entries, so that the storage's last commit includes every applied entry.
    pub fn refuse_entries(&self) {
        self.write_core().closed = true;
    }

    fn open_core(&self) -> Result<RwLockWriteGuard<'_, Core>, Error> {
        Some(self.write_core()).filter(|core| !core.closed).ok_or(Error::Stopped)
    }

    async fn advance_command(
        &self,
        position: Position,
        (by, command): (&Requester, &Command),
        publish: impl FnOnce(&Applied),
    ) -> Result<Advanced, Error> {
        // The lock is released while the rows are fetched from storage. That is safe: only this task applies commands,
        // so the set of rows that `command` needs cannot change in the meantime.
        let needed = self.with_machine(|machine| machine.rows_needed(command));
        let rows = match command {
            _ if needed.is_empty() => BTreeMap::new(),
            Command::Txn(txn) if let Some(compared) = ComparedValues::of(txn) => {
                Box::pin(self.fetch_compared(&needed, &compared)).await?
            }
            _ => self.storage.fetch_all(needed).await?,
        };
        let fetched = Fetched { rows };
        let mut core = self.open_core()?;
        assert!(
            core.last_applied.position.index < position.index
                || core.last_applied.position.index == 0,
            "index {} applied after {}",
            position.index,
            core.last_applied.position.index
        );
        assert!(!core.replacing, "index {} is applied during an installation", position.index);
        let before = core.machine.revision();
        let mut applied = core.machine.apply(by, command, &fetched);
        assert_eq!(
            applied.revision,
            before + i64::from(!applied.events.is_empty()),
            "a command with events creates one revision"
        );
        if let Command::SetMember(_) = command {
            self.copy_cluster_history(&core.machine);
        }
        core.last_applied.position = position;
        self.storage.stage(core.last_applied.clone(), std::mem::take(&mut applied.changes));
        let digest = core.machine.digest();
        if let (Some(id), Ok(_)) = (command.as_check(), &applied.outcome) {
            let Core { machine, fingerprints, .. } = &mut *core;
            fingerprints.begin_check(id, position.index, machine);
            self.check_begun.notify_one();
        }
        if let (Command::Alarm(AlarmCommand::Activate(alarm)), Ok(_)) = (command, &applied.outcome)
            && alarm.kind == AlarmKind::Corrupt
        {
            core.fingerprints.alarmed = position.index;
        }
        core.fingerprints.applied(digest);
        self.space.note(by, command, &applied);
        let compacting = core.machine.compaction_pending();
        drop(core);
        publish(&applied);
        self.applied.raise(position.index);
        if compacting {
            self.compaction.notify_one();
        }
        Ok(Advanced { position, revision: applied.revision, digest, applied: Some(applied) })
    }

    /// Like `fetch_all`, but keeps only the substitutes of the rows.
    async fn fetch_compared(
        &self,
        needed: &[Revision],
        compared: &ComparedValues,
    ) -> Result<BTreeMap<Revision, Row>, Error> {
        let mut rows = BTreeMap::new();
        while let rest @ [_, ..] = &needed[rows.len()..] {
            let step = match self.storage.fetch_step(rest, &Account::default()).await? {
                Some(step) => step,
                // This reports the missing row as damage.
                None => self.storage.fetch_all(rest.to_vec()).await?,
            };
            let substitute = |(at, row)| (at, compared.substitute(&row).unwrap_or(row));
            rows.extend(step.into_iter().map(substitute));
        }
        Ok(rows)
    }

    fn advance_mark(
        &self,
        position: Position,
        change: Option<MembershipStep>,
    ) -> Result<Advanced, Error> {
        let mut core = self.open_core()?;
        core.last_applied.position = position;
        let mut changes = Vec::new();
        if let Some(MembershipStep { membership, removed }) = change {
            core.last_applied.membership = membership;
            changes = core.machine.remove_members(&removed);
            self.copy_cluster_history(&core.machine);
        }
        self.storage.stage(core.last_applied.clone(), changes);
        let (revision, digest) = (core.machine.revision(), core.machine.digest());
        core.fingerprints.applied(digest);
        drop(core);
        self.applied.raise(position.index);
        Ok(Advanced { position, revision, digest, applied: None })
    }

    /// Installs a received snapshot with `install` and loads the new state.
    pub async fn replace(
        &self,
        install: impl Future<Output = Result<LastApplied, Error>>,
    ) -> Result<Advanced, Error> {
        self.replace_and_publish(install, |advanced| advanced).await
    }

    /// Like [`Self::replace`], but calls `publish` with the result before waking the tasks that wait for the snapshot's
    /// entries.
    pub async fn replace_and_publish<T>(
        &self,
        install: impl Future<Output = Result<LastApplied, Error>>,
        publish: impl FnOnce(Advanced) -> T,
    ) -> Result<T, Error> {
        {
            // `replacing` stops background tasks, such as compaction, from writing to storage. The new `epoch` makes
            // running reads start over, so that none combines the old key index with the snapshot's rows.
            let mut core = self.write_core();
            core.replacing = true;
            core.epoch += 1;
        }
        let installed = self.install_and_restore(install).await;
        let mut core = self.write_core();
        core.replacing = false;
        let (machine, last_applied) = installed?;
        let position = last_applied.position;
        let (revision, digest) = (machine.revision(), machine.digest());
        self.copy_cluster_history(&machine);
        if machine.compaction_pending() {
            // The snapshot may bring back rows that this member had already removed.
            self.compacted.lower(-1);
        }
        core.fingerprints = Fingerprints::of(&machine);
        core.machine = machine;
        core.last_applied = last_applied;
        drop(core);
        let published = publish(Advanced { position, revision, digest, applied: None });
        self.applied.raise(position.index);
        self.compaction.notify_one();
        Ok(published)
    }

    async fn install_and_restore(
        &self,
        install: impl Future<Output = Result<LastApplied, Error>>,
    ) -> Result<(Machine, LastApplied), Error> {
        let last_applied = install.await?;
        Ok((self.storage.restore().await?, last_applied))
    }
}
