//! Plays a series of leaders for one follower, which may lose power after any response. A model of Raft's rules gives
//! the responses and the applied state.

use std::time::Duration;

use detcd_api::peer::append_response::{Matched, Result as Answer};
use detcd_api::peer::entry::Payload;
use detcd_api::peer::{AppendRequest, AppendResponse, Entry, LogId, Vote};
use detcd_machine::{Command, Put, Requester};
use detcd_node::raft::Proposal;
use futures_util::FutureExt;
use prost::Message;
use tonic::{Code, Status};

use crate::run::operator::drills::lab::forgeries::APPEND;
use crate::run::operator::drills::lab::{Experiment, Lab, REACTION, settings, wait};
use crate::run::operator::drills::requests::accepted;
use crate::run::operator::drills::{PATIENCE, raw, within};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "followers",
    settings: |dice| {
        settings(3, |it| {
            (it.election_timeout_ms, it.heartbeat_interval_ms) = (2_000, 400);
            (it.snapshot_count, it.snapshot_catchup_entries) = (*dice.pick(&[4, 1_000]), 1);
            it.wal_segment_bytes = *dice.pick(&[1 << 10, 1 << 16]);
            it.sizes.log_cache_bytes = *dice.pick(&[0, 4 << 10, 16 << 10]);
            it.sizes.pending_bytes = *dice.pick(&[2 << 10, 1 << 20]);
        })
    },
    perform: |lab| perform(lab).boxed(),
};

const FOLLOWER: usize = 2;
const STEPS: usize = 120;

struct Leader {
    lab: Lab,
    cluster_id: u64,
    term: u64,
    /// The last entry of the real cluster, and the leader's own entries. Each of these puts a key.
    log: Vec<Entry>,
    /// The place in `log` of the last committed entry.
    committed: usize,
}

fn key_of(id: LogId) -> String {
    format!("{:04}/{}", id.index, id.term)
}

async fn perform(lab: Lab) -> Checked {
    lab.ready().await?;
    wait(1_000).await;
    let status = lab.status_of(FOLLOWER).await?;
    lab.members.cluster.observed().tolerate_violations();
    [1, 3].into_iter().for_each(|member| lab.members.cluster.kill(member));
    let last = LogId { term: status.raft_term, node_id: 0, index: status.raft_index };
    let mut leader = Leader {
        lab,
        cluster_id: status.header.unwrap_or_default().cluster_id,
        term: last.term + 1,
        log: vec![Entry { log_id: Some(last), payload: None }],
        committed: 0,
    };
    leader.replicate(0).await?;
    for _ in 0..STEPS {
        let count = leader.lab.dice.index(5);
        match leader.lab.dice.weighted(&[10, 6, 4, 2, 3, 2]) {
            0 => leader.replicate(count).await?,
            1 => leader.succeed_leader(count).await?,
            2 => leader.commit().await?,
            3 => leader.repeat().await?,
            4 => leader.send_misfit().await?,
            _ => leader.cut_power().await?,
        }
    }
    leader.commit().await
}

impl Leader {
    fn id(&self, place: usize) -> LogId {
        self.log[place].log_id.unwrap_or_default()
    }

    fn last(&self) -> LogId {
        self.id(self.log.len() - 1)
    }

    fn entry(&mut self, id: LogId) -> Entry {
        let bytes = *self.lab.dice.pick(&[0, 100, 900]);
        let put = Put { key: key_of(id).into(), value: vec![b'v'; bytes].into(), ..Put::default() };
        let proposal = Proposal::new(&Requester::Anonymous, &Command::Put(put));
        Entry { log_id: Some(id), payload: Some(Payload::Command(proposal.bytes().clone())) }
    }

    fn request(&self, term: u64, previous: LogId, entries: Vec<Entry>) -> AppendRequest {
        AppendRequest {
            vote: Some(Vote { term, node_id: self.lab.id(3), committed: true }),
            prev_log_id: Some(previous),
            entries,
            leader_commit: Some(self.id(self.committed)),
            cluster_id: self.cluster_id,
            recipient: self.lab.id(FOLLOWER),
        }
    }

    async fn send(&self, request: &AppendRequest) -> Checked<Result<Option<Answer>, Status>> {
        let connection = self.lab.connect_as_peer(FOLLOWER).await?;
        let message = request.encode_to_vec().into();
        let response = raw::call(&connection, APPEND, None, message, PATIENCE).await;
        Ok(response.map(|it| AppendResponse::decode(it).unwrap_or_default().result))
    }

    async fn expect(&self, request: &AppendRequest, due: Answer) -> Checked {
        let given = accepted("an append", self.send(request).await?)?;
        require(given == Some(due), || format!("a follower answers {given:?} instead of {due:?}"))
    }

    /// Sends the entries after the place `from`, up to the place `to`.
    async fn expect_match(&self, from: usize, to: usize) -> Checked {
        let request = self.request(self.term, self.id(from), self.log[from + 1..=to].to_vec());
        self.expect(&request, Answer::Matched(Matched { log_id: Some(self.id(to)) })).await
    }

    async fn replicate(&mut self, count: usize) -> Checked {
        let from = self.log.len() - 1;
        for _ in 0..count {
            let entry =
                self.entry(LogId { term: self.term, node_id: 0, index: self.last().index + 1 });
            self.log.push(entry);
        }
        self.expect_match(from, from + count).await
    }

    /// The next leader may lack uncommitted entries.
    async fn succeed_leader(&mut self, count: usize) -> Checked {
        self.term += 1;
        let kept = self.lab.dice.index(self.log.len() - self.committed);
        self.log.truncate(self.committed + kept + 1);
        if self.lab.dice.percent(80) {
            return self.replicate(count).await;
        }
        // A slow sync shows whether the response has waited for it.
        let sync = Duration::from_millis(50);
        self.lab.stall(FOLLOWER, "wal", sync, 2 * sync);
        self.replicate(count).await?;
        self.cut_power().await
    }

    async fn commit(&mut self) -> Checked {
        self.committed += self.lab.dice.index(self.log.len() - self.committed);
        self.replicate(0).await?;
        let due: Vec<String> = (1..=self.committed).map(|place| key_of(self.id(place))).collect();
        let keys = || {
            let keys = self.lab.members.cluster.look(FOLLOWER, usize::MAX)?.keys.into_iter();
            Some(keys.map(|it| String::from_utf8_lossy(&it.key).into_owned()).collect::<Vec<_>>())
        };
        let has_applied = within(PATIENCE, || keys().as_ref() == Some(&due)).await;
        require(has_applied, || format!("a follower has {:?} instead of {due:?}", keys()))
    }

    /// A late copy of a request removes no entry.
    async fn repeat(&mut self) -> Checked {
        let to = self.lab.dice.index(self.log.len());
        let from = to.saturating_sub(self.lab.dice.index(5));
        self.expect_match(from, to).await?;
        self.replicate(0).await
    }

    /// Sends a request that the follower must reject or refuse.
    async fn send_misfit(&mut self) -> Checked {
        let (term, last) = (self.term, self.last());
        if self.lab.dice.percent(30) {
            let unknown = LogId { term, index: last.index + 1, ..last };
            return self
                .expect(&self.request(term, unknown, Vec::new()), Answer::Conflict(unknown))
                .await;
        }
        // Each pair is added to `term` and to the last index, and gives an entry's id.
        // The two entries have a falling term, a gap, a repeated index, or a term above the sender's `term + 2`.
        let ids = *self.lab.dice.pick(&[
            [(2, 1), (1, 2)],
            [(1, 1), (1, 3)],
            [(1, 1), (1, 1)],
            [(1, 1), (3, 2)],
            [(1, 2), (1, 3)],
        ]);
        let id = |(later, next)| LogId { term: term + later, index: last.index + next, ..last };
        let entries = ids.map(|it| self.entry(id(it))).to_vec();
        let answer = self.send(&self.request(term + 2, last, entries)).await?;
        require(answer.as_ref().is_err_and(|it| it.code() == Code::InvalidArgument), || {
            format!("the entries {:?} after {last:?} give {answer:?}", ids.map(id))
        })?;
        self.replicate(0).await
    }

    /// The follower keeps its term, and every entry that it has acknowledged.
    async fn cut_power(&mut self) -> Checked {
        self.lab.members.cluster.power_loss(FOLLOWER);
        self.lab.members.cluster.restart(FOLLOWER);
        let mut deposed = self.request(self.term - 1, self.id(0), Vec::new());
        deposed.leader_commit = None;
        let end = self.lab.now() + REACTION;
        let answer = loop {
            wait(20).await;
            match self.send(&deposed).await {
                Ok(Ok(answer)) => break answer,
                _ => require(self.lab.now() < end, || "a follower does not restart".to_owned())?,
            }
        };
        require(matches!(answer, Some(Answer::HigherVote(it)) if it.term == self.term), || {
            format!("after term {}, a follower answers {answer:?} to the term before", self.term)
        })?;
        self.replicate(0).await
    }
}
