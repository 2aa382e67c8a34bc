//! Clients that observe elections.

use std::time::Duration;

use detcd_api::v3electionpb::LeaderRequest;
use tonic::Status;

use super::convert::bytes;
use super::locker::election;
use super::session::member_id;
use super::{Endpoints, Session, StopSign, World};
use crate::history::{Blob, LeaderLine};

const PATIENCE: Duration = Duration::from_secs(2);
/// How long an observer keeps each stream open, in milliseconds.
const STREAM_MILLIS: std::ops::RangeInclusive<u64> = 500..=8_000;

#[derive(Debug)]
pub struct Observer<W: World> {
    pub session: Session<W>,
    /// The client's number, which seeds its random choices.
    pub number: usize,
    pub members: Endpoints,
}

impl<W: World> Observer<W> {
    /// Opens one stream after the other until `stop` is raised.
    pub async fn run(mut self, stop: StopSign) {
        for count in 0_u64.. {
            if stop.is_raised() {
                return;
            }
            let name = format!("observer {} stream {count}", self.number);
            let mut dice = self.session.machine().dice(&name);
            let (member, limit) = (self.members.pick(&mut dice), dice.millis(STREAM_MILLIS));
            let election = election(&mut dice);
            // Ignore the timeout: the loop opens a new stream however this one ends.
            let machine = self.session.machine().clone();
            if let Ok(Err(status)) = machine.timeout(limit, self.observe(member, &election)).await {
                self.session.looked_at(&status);
                self.session.leave(member);
            }
            machine.sleep(dice.millis(20..=200)).await;
        }
    }

    async fn observe(&mut self, member: usize, election: &Blob) -> Result<(), Status> {
        let Some(caller) = self.session.caller(member, PATIENCE).await else { return Ok(()) };
        let recorder = self.session.recorder().clone();
        let stream = recorder.new_watch();
        let mut client = caller.election();
        let request = LeaderRequest { name: bytes(election) };
        let mut leaders = client.observe(request).await?.into_inner();
        while let Some(told) = leaders.message().await? {
            let Some(kv) = told.kv else { continue };
            recorder.leader(LeaderLine {
                time: recorder.now(),
                stream,
                member: member_id(member),
                election: election.clone(),
                key: Blob::from(kv.key.as_ref()),
                create_revision: kv.create_revision,
                mod_revision: kv.mod_revision,
                value: Blob::from(kv.value.as_ref()),
            });
        }
        self.session.leave(member);
        Ok(())
    }
}
