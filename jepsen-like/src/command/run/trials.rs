//! Runs the trials at the beginning of a round, while the round's clients work.

use std::io;
use std::path::Path;

use jepsen_like::dice::Dice;
use jepsen_like::workload::World;
use tokio::time::Instant;

use super::Run;
use crate::command::say;
use crate::trials::damage::{self, Spot};
use crate::trials::{Bulk, Careless, Clients, Row, Trial, eventually};

enum Failure {
    Cluster(String),
    Harness(io::Error),
}

impl From<String> for Failure {
    fn from(problem: String) -> Self {
        Self::Cluster(problem)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Harness(error)
    }
}

/// Damage after which a member needs the whole state from the others.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Loss {
    Disk,
    Log,
}

impl Loss {
    fn name(self) -> &'static str {
        match self {
            Self::Disk => "lost-disk",
            Self::Log => "damaged-log",
        }
    }
}

impl Run<'_> {
    /// Returns false if the cluster has failed a trial. Further damage could then destroy the last copy of a row.
    pub(super) async fn trials(&mut self, round: u64) -> io::Result<bool> {
        let clients = self.clients();
        let mut dice = self.world.dice(&format!("trials of round {round}"));
        match self.each_trial(&clients, &mut dice).await {
            Ok(()) => Ok(true),
            Err(Failure::Harness(error)) => Err(error),
            Err(Failure::Cluster(problem)) => {
                let rule =
                    "A cluster survives careless clients, and repairs its members by itself.";
                self.add(self.finding("trial", rule, problem));
                Ok(false)
            }
        }
    }

    async fn each_trial(&mut self, clients: &Clients, dice: &mut Dice) -> Result<(), Failure> {
        let wanted = self.settings.trials;
        let members: Vec<usize> = self.cluster.numbers().collect();
        self.attend(clients.all_serve()).await??;
        let bulk = self.attend(Bulk::write(clients)).await??;
        if wanted.careless_clients {
            for careless in Careless::ALL {
                self.overload(clients, careless, *dice.pick(&members)).await?;
            }
        }
        if wanted.damaged_files {
            let rows = bulk.draw(dice);
            self.damage_blocks(clients, "damaged-block", &[*dice.pick(&members)], &rows).await?;
            self.damage_blocks(clients, "damaged-block-on-all", &members, &rows[1..]).await?;
        }
        let losses =
            [wanted.lost_disks.then_some(Loss::Disk), wanted.damaged_files.then_some(Loss::Log)];
        let losses = dice.shuffled(losses.into_iter().flatten().collect());
        if let Some(&loss) = losses.first() {
            let member = self.inflict(clients, loss, dice).await?;
            self.await_return(clients, loss, member).await?;
        }
        self.attend(bulk.delete(clients)).await??;
        // This repair meets the scheduled faults. The round's final checks wait for the member.
        if let Some(&loss) = losses.last() {
            self.inflict(clients, loss, dice).await?;
        }
        Ok(())
    }

    async fn overload(
        &mut self,
        clients: &Clients,
        careless: Careless,
        member: usize,
    ) -> Result<(), Failure> {
        self.note(careless.name(), member);
        let mut experience = self.record.polite.remove(&careless).unwrap_or_default();
        let measured = self.attend(experience.measure(careless, clients, member)).await?;
        self.record.polite.insert(careless, experience);
        Ok(measured?)
    }

    /// Damages another row on each member at the same time, and waits until their files have the rows again.
    async fn damage_blocks(
        &mut self,
        clients: &Clients,
        kind: &'static str,
        members: &[usize],
        rows: &[Row],
    ) -> Result<(), Failure> {
        let mut spots = Vec::new();
        for (&member, row) in members.iter().zip(rows) {
            let data = self.cluster.member(member).data_dir().to_owned();
            let problem = format!("member {member} does not store {} in a segment", row.key);
            spots
                .extend(self.attend(eventually(&problem, async || find(&data, row).await)).await??);
        }
        spots.iter().try_for_each(Spot::flip)?;
        members.iter().for_each(|member| self.note(kind, *member));
        let began = Instant::now();
        for (&member, row) in members.iter().zip(rows) {
            self.attend(clients.read(member, &row.key)).await??;
            let data = self.cluster.member(member).data_dir().to_owned();
            let problem = format!("member {member} does not repair the block of {}", row.key);
            let repaired = async || {
                // The cache may have answered the read.
                clients.scan(member).await?;
                find(&data, row).await
            };
            self.attend(eventually(&problem, repaired)).await??;
        }
        self.record.repairs.entry(kind).or_default().push(began.elapsed());
        Ok(())
    }

    /// Returns the member that has suffered the loss.
    async fn inflict(
        &mut self,
        clients: &Clients,
        loss: Loss,
        dice: &mut Dice,
    ) -> Result<usize, Failure> {
        self.attend(clients.all_serve()).await??;
        let mortal: Vec<_> =
            self.cluster.numbers().filter(|it| self.settings.veteran != Some(*it)).collect();
        let number = *dice.pick(&mortal);
        let member = self.cluster.member(number);
        member.kill().await;
        match loss {
            Loss::Disk => damage::empty(member.data_dir())?,
            Loss::Log => {
                damage::remove_files_set_aside(member.data_dir())?;
                damage::in_log(member.data_dir(), dice)?.flip()?;
            }
        }
        self.cluster.start_member(number)?;
        self.note(loss.name(), number);
        Ok(number)
    }

    async fn await_return(
        &mut self,
        clients: &Clients,
        loss: Loss,
        member: usize,
    ) -> Result<(), Failure> {
        let began = Instant::now();
        self.attend(clients.all_serve()).await??;
        self.record.repairs.entry(loss.name()).or_default().push(began.elapsed());
        if loss == Loss::Log && !damage::has_files_set_aside(self.cluster.member(member).data_dir())
        {
            return Err(format!("member {member} has not set its damaged log aside").into());
        }
        Ok(())
    }

    pub(super) fn note(&mut self, kind: &'static str, member: usize) {
        let at = self.started.elapsed();
        say(&format!("{} s: {kind}, member {member}", at.as_secs()));
        self.record.trials.push(Trial { kind, member, at });
    }
}

/// `None` if no segment has an intact copy of the row.
async fn find(data: &Path, row: &Row) -> Option<Vec<Spot>> {
    let (data, mark) = (data.to_owned(), row.mark.clone());
    let spots = tokio::task::spawn_blocking(move || damage::in_segments(&data, &mark));
    spots.await.ok()?.ok().filter(|spots| !spots.is_empty())
}
