//! Moves the cluster from etcd to detcd, while the clients of the first round work.

use std::error::Error;
use std::time::Duration;

use jepsen_like::history::{Event, Micros, Response};
use jepsen_like::workload::World;
use tokio::time::{Instant, sleep};

use super::{LAST_WORDS, Run, TICK};
use crate::trials::{Clients, LIMIT, eventually};

const READY: &str = "ready; etcd serves until";
const MOVED: &str = "this process is now the member";

impl Run<'_> {
    /// Returns false if the move has failed.
    pub(super) async fn live_move(&mut self) -> bool {
        let Err(problem) = self.move_and_compare().await else { return true };
        let rule = "A live move finishes, and keeps the ids of the cluster and its members.";
        self.add(self.finding("move", rule, problem.to_string()));
        for number in self.cluster.numbers() {
            self.cluster.member(number).kill_takeover();
        }
        false
    }

    async fn move_and_compare(&mut self) -> Result<(), Box<dyn Error>> {
        let clients = self.clients();
        let before = self.attend(clients.ids()).await??;
        self.replace_members().await?;
        self.recorder.avoid_bugs_of_etcd(None);
        let gap = self.attend(longest_gap(&clients)).await??;
        self.record.move_gap = Some(gap);
        self.attend(clients.all_serve()).await??;
        let after = self.attend(clients.ids()).await??;
        if before != after {
            return Err(format!(
                "the cluster and member ids have changed from {before:x?} to {after:x?}"
            )
            .into());
        }
        Ok(())
    }

    async fn replace_members(&mut self) -> Result<(), Box<dyn Error>> {
        let mut dice = self.world.dice("live move");
        let mut steps: Vec<_> =
            dice.shuffled(self.cluster.numbers().map(|it| ("takeover", it)).collect());
        if steps.len() > 1 {
            let waiting = 1 + dice.index(steps.len() - 1);
            let (_, interrupted) = *dice.pick(&steps[..waiting]);
            steps.insert(waiting, ("interrupted-takeover", interrupted));
        }
        for (done, &(kind, number)) in (1..).zip(&steps) {
            self.cluster.member(number).kill_takeover();
            self.attend(sleep(dice.millis(500..=2_500))).await?;
            let earlier = self.cluster.member(number).count_in_log(READY)?;
            self.cluster.start_takeover(number, self.settings.server.binary())?;
            self.note(kind, number);
            // The last command waits for nobody.
            if done < steps.len() {
                self.await_line(number, READY, earlier).await?;
            }
        }
        for number in self.cluster.numbers() {
            self.await_line(number, MOVED, 0).await?;
            if self.cluster.member(number).has_takeover() {
                return Err(format!("etcd still runs on member {number}").into());
            }
        }
        Ok(())
    }

    /// Waits until a member's log has `text` more than `earlier` times.
    async fn await_line(
        &mut self,
        number: usize,
        text: &str,
        earlier: usize,
    ) -> Result<(), Box<dyn Error>> {
        let end = Instant::now() + LIMIT;
        while Instant::now() < end {
            let is_logged = self.cluster.member(number).count_in_log(text)? > earlier;
            self.look()?;
            if !self.findings.is_empty() {
                return Err("a process has ended during the move".into());
            }
            if is_logged {
                return Ok(());
            }
            sleep(TICK).await;
        }
        let words = self.cluster.member(number).last_words(LAST_WORDS).join("\n");
        Err(format!(
            "member {number} does not print `{text}` within {} s:\n{words}",
            LIMIT.as_secs()
        )
        .into())
    }
}

/// Waits for one more write, which ends the gap of the switch. Transactions do not count, because some only read.
async fn longest_gap(clients: &Clients) -> Result<Duration, String> {
    let moved = clients.recorder.now();
    let written = |event: &Event| match event {
        Event::Ok { time, response: Response::Put(_) | Response::DeleteRange(_), .. } => {
            Some(*time)
        }
        _ => None,
    };
    eventually("the moved cluster acknowledges no write", async || {
        let times: Vec<Micros> =
            clients.recorder.events_from(0).iter().filter_map(written).collect();
        let longest = times.windows(2).map(|pair| pair[1] - pair[0]).max()?;
        (*times.last()? > moved).then(|| Duration::from_micros(longest))
    })
    .await
}
