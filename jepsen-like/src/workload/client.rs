//! Clients that send one request after the other.

use std::time::Duration;

use super::generate::{Generator, key};
use super::{Endpoints, Session, StopSign, Workload, World, etcd_bugs};
use crate::dice::Dice;
use crate::history::{Blob, PutRequest, Request, Response};

/// The request timeouts from which a client picks at random. Short timeouts produce unknown
/// outcomes, and long ones produce long-running operations.
const PATIENCE_MS: [u64; 4] = [400, 1_000, 2_000, 5_000];

#[derive(Debug)]
pub struct Client<W: World> {
    pub session: Session<W>,
    /// The client's number, which seeds its random choices.
    pub number: usize,
    pub members: Endpoints,
    pub workload: Workload,
}

impl<W: World> Client<W> {
    /// Sends requests until `stop` is raised.
    pub async fn run(self, stop: StopSign) {
        self.run_sending(stop, |_| true).await;
    }

    /// Omits the requests whose numbers `is_sent` rejects, but keeps their pauses. The numbers count from 1.
    pub(super) async fn run_sending(mut self, stop: StopSign, is_sent: impl Fn(u64) -> bool) {
        let mut member = self.members.at(self.number);
        for count in 0_u64.. {
            let name = format!("client {} request {count}", self.number);
            let mut dice = self.session.machine().dice(&name);
            self.session.machine().sleep(dice.around(self.workload.pace)).await;
            if stop.is_raised() {
                return;
            }
            if dice.percent(15) {
                member = self.members.pick(&mut dice);
            }
            if is_sent(count + 1) && !self.request(member, dice).await {
                member = self.members.after(member);
            }
        }
    }

    /// Sends one request. Returns false if the client should use another member.
    async fn request(&mut self, member: usize, mut dice: Dice) -> bool {
        let recorder = self.session.recorder().clone();
        let op = recorder.new_op();
        let patience = Duration::from_millis(*dice.pick(&PATIENCE_MS));
        let mut request = recorder.knowledge(|knowledge| {
            Generator::new(dice, op, self.workload.keys, knowledge).request(&self.workload.mix)
        });
        if let Some(etcd) = recorder.avoided_etcd() {
            etcd_bugs::avoid(etcd, &mut request);
        }
        let compaction = match &request {
            Request::Compact(compact) => Some(compact.revision),
            _ => None,
        };
        let response = self.session.call_as(op, member, request, patience).await;
        if let (Some(Response::Compact(_)), Some(revision)) = (&response, compaction) {
            recorder.knowledge(|known| known.compacted = known.compacted.max(revision));
        }
        response.is_some()
    }
}

/// Sends `puts` writes without a pause, with values of at least `bytes` bytes. Stops early if no member answers, or
/// when `stop` is raised.
pub async fn burst<W: World>(
    session: &mut Session<W>,
    members: &Endpoints,
    keys: usize,
    (puts, bytes): (u64, usize),
    stop: &StopSign,
) {
    let mut member = members.at(0);
    let mut failures = 0;
    for count in 0..puts {
        let op = session.recorder().new_op();
        let number = usize::try_from(count).unwrap_or(0) % keys;
        // A format's width cannot exceed 65,535.
        let name = op.to_string();
        let value =
            Blob::from(format!("{name}{}", ".".repeat(bytes.saturating_sub(name.len()))).as_str());
        let put = PutRequest { key: key(number), value, ..PutRequest::default() };
        match session.call_as(op, member, Request::Put(put), Duration::from_secs(1)).await {
            Some(_) => failures = 0,
            None => {
                failures += 1;
                member = members.after(member);
                session.machine().sleep(Duration::from_millis(20)).await;
            }
        }
        if failures > 2 * members.count() || stop.is_raised() {
            return;
        }
    }
}
