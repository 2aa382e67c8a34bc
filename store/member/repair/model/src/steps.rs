//! The steps of members and of accidents. Each returns `None` if it cannot happen.

use crate::directory::{Content, Directory, Doubt, Entry};
use crate::{ACCIDENTS_MAX, Cluster, ENTRIES_MAX, MEMBERS, Process, Rules, Step, TERM_MAX};

fn require(holds: bool) -> Option<()> {
    holds.then_some(())
}

impl Cluster {
    pub(crate) fn take(&mut self, step: Step, rules: &Rules) -> Option<()> {
        match step {
            Step::Elect(candidate, voter) => self.elect(candidate, voter, rules),
            Step::Write(leader) => self.append(leader, Content::Write),
            Step::ChangeVoters(leader) => {
                let own = self.leader(leader)?;
                require(own.end() == (own.term, own.applied) && leader != MEMBERS - 1)?;
                self.append(leader, Content::Voters)
            }
            Step::Replicate(leader, follower) => self.replicate(leader, follower, rules),
            Step::AppendBarrier(leader, member) => self.append_barrier(leader, member),
            Step::PassBarrier(member) => self.pass_barrier(member),
            Step::AskAllVoters(member) => self.ask_all_voters(member),
            Step::Crash(member) => {
                self.restart(member);
                Some(())
            }
            Step::Unmount(member) => {
                self.begin_accident(member)?;
                self.shelf = Some(self.directories[member].take()?);
                Some(())
            }
            Step::Return => {
                let owner = self.shelf.as_ref()?.owner;
                self.restart(owner);
                let replaced = std::mem::replace(&mut self.directories[owner], self.shelf);
                self.shelf = replaced.filter(|it| it.owner == owner);
                Some(())
            }
            Step::Clone(from, to) => {
                self.begin_accident(to)?;
                self.directories[to] = Some(self.directories[from]?);
                Some(())
            }
            Step::LoseLastEntry(member) => self.tear(member, rules, |own| {
                require(own.log.len() > own.applied)?;
                own.log.pop().map(drop)
            }),
            Step::LoseLastVote(member) => self.tear(member, rules, |own| {
                require(own.term > own.end().0.max(1))?;
                own.term -= 1;
                Some(())
            }),
        }
    }

    pub(crate) fn leader(&self, member: usize) -> Option<&Directory> {
        self.directories[member].as_ref().filter(|_| self.processes[member].leads)
    }

    /// The directory that answers when `caller` calls `member`.
    fn called(&self, caller: &Directory, member: usize, rules: &Rules) -> Option<&Directory> {
        let known = if rules.logged_generations { caller.log.len() } else { caller.applied };
        let own = self.directories[member].as_ref()?;
        require(own.owner == member && member != caller.owner && own.doubt != Doubt::OutOfRaft)?;
        require(!rules.generations || own.generation >= caller.generation_of(member, known))?;
        Some(own)
    }

    fn elect(&mut self, candidate: usize, voter: usize, rules: &Rules) -> Option<()> {
        let own = self.directories[candidate].as_ref().filter(|it| it.doubt == Doubt::None)?;
        let other = self.called(own, voter, rules)?;
        let floor = if let Doubt::Floor(floor) = other.doubt { floor } else { other.end() };
        let term = own.term.max(other.term) + 1;
        require(term <= TERM_MAX && own.end() >= floor.max(other.end()))?;
        require(own.is_voter(own.owner) && own.is_voter(voter))?;
        self.has_lost_entries |=
            term >= self.committed.1 && !own.log.starts_with(&self.committed.0);
        for member in [candidate, voter] {
            self.directories[member].as_mut()?.term = term;
            self.step_down(member);
        }
        self.processes[candidate].leads = true;
        Some(())
    }

    fn append(&mut self, leader: usize, content: Content) -> Option<()> {
        require(self.leader(leader)?.log.len() < ENTRIES_MAX)?;
        let own = self.directories[leader].as_mut()?;
        own.log.push(Entry { term: own.term, author: leader, content });
        Some(())
    }

    fn replicate(&mut self, leader: usize, follower: usize, rules: &Rules) -> Option<()> {
        let own = *self.leader(leader)?;
        require(self.called(&own, follower, rules)?.term <= own.term && own.end().0 == own.term)?;
        self.step_down(follower);
        let other = self.directories[follower].as_mut()?;
        let doubt = other.doubt;
        // The follower learns of this commit only from the next message.
        (other.term, other.log, other.applied) = (own.term, own.log, own.applied);
        if let Doubt::Floor(floor) = doubt {
            other.raise_floor(own.term, floor);
        }
        if own.is_voter(follower) {
            self.directories[leader].as_mut()?.applied = own.log.len();
            if own.log.starts_with(&self.committed.0) {
                self.committed = (own.log, own.term);
            } else {
                self.has_lost_entries |= !self.committed.0.starts_with(&own.log);
            }
        }
        Some(())
    }

    fn append_barrier(&mut self, leader: usize, member: usize) -> Option<()> {
        let own = self.leader(leader)?;
        let content = match &self.directories[member] {
            Some(other) if other.generation < own.generation_of(member, own.applied) => {
                Content::Generation(member)
            }
            Some(other) if other.doubt == Doubt::OutOfRaft => Content::Write,
            Some(_) => return None,
            None => Content::Generation(member),
        };
        self.append(leader, content)?;
        self.processes[member] =
            Process { leads: false, barrier: Some((leader, self.leader(leader)?.log.len())) };
        Some(())
    }

    fn pass_barrier(&mut self, member: usize) -> Option<()> {
        let (leader, length) = self.processes[member].barrier.take()?;
        let own = *self.leader(leader).filter(|it| it.applied >= length)?;
        if own.log[length - 1].content == Content::Write {
            self.directories[member].as_mut()?.raise_floor(own.term, (own.term, length));
        } else {
            let (log, generation) = (
                own.log[..own.applied].iter().copied().collect(),
                own.generation_of(member, own.applied),
            );
            self.directories[member] = Some(Directory { owner: member, generation, log, ..own });
        }
        Some(())
    }

    /// The voters are those of the newest log. As in joint consensus, a removed voter counts until the change is
    /// committed.
    fn ask_all_voters(&mut self, member: usize) -> Option<()> {
        let own = self.directories[member].as_ref().filter(|it| it.doubt == Doubt::OutOfRaft)?;
        let always_asked = self.directories.iter().flatten().filter(|it| it.owner < MEMBERS - 1);
        let newest = always_asked.chain([own]).max_by_key(|it| it.end())?;
        let is_changing = newest.log[newest.applied..].iter().any(Entry::changes_voters);
        let is_asked = |it: &&Directory| is_changing || newest.is_voter(it.owner);
        let heard = || self.directories.iter().flatten().filter(is_asked);
        let (term, floor) = (heard().map(|it| it.term).max()?, heard().map(Directory::end).max()?);
        self.processes[member].barrier = None;
        self.directories[member].as_mut()?.raise_floor(term, floor);
        Some(())
    }

    /// Begins only while all members are intact, because two overlapping accidents can destroy both copies of an entry.
    fn begin_accident(&mut self, member: usize) -> Option<()> {
        let newest = |other: usize| {
            let all = self.directories.iter().flatten();
            all.map(|it| it.generation_of(other, it.applied)).max()
        };
        let is_whole = |other: usize| {
            self.directories[other].as_ref().is_some_and(|it| {
                it.owner == other && it.doubt == Doubt::None && Some(it.generation) >= newest(other)
            })
        };
        require(self.accidents < ACCIDENTS_MAX && (0..MEMBERS).all(is_whole))?;
        self.accidents += 1;
        self.restart(member);
        Some(())
    }

    fn tear(
        &mut self,
        member: usize,
        rules: &Rules,
        lose: impl FnOnce(&mut Directory) -> Option<()>,
    ) -> Option<()> {
        self.begin_accident(member)?;
        // A volume that may return is a lost one too.
        self.shelf = None;
        let own = self.directories[member].as_mut()?;
        own.doubt = if rules.doubt { Doubt::OutOfRaft } else { Doubt::None };
        lose(own)
    }

    fn restart(&mut self, member: usize) {
        self.step_down(member);
        self.processes[member] = Process::default();
        if let Some(own) = self.directories[member].as_mut().filter(|it| it.doubt != Doubt::None) {
            own.doubt = Doubt::OutOfRaft;
        }
    }

    fn step_down(&mut self, member: usize) {
        self.processes[member].leads = false;
        for process in &mut self.processes {
            process.barrier.take_if(|(leader, _)| *leader == member);
        }
    }
}
