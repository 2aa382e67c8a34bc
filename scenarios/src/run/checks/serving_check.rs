//! Executes the step `check serves`.

use std::time::Duration;

use jepsen_like::history::{PutRequest, RangeRequest, Request};
use openraft_rt::AsyncRuntime;
use sim::{SimRuntime, World};

use crate::dice::Dice;
use crate::run::script_time::moment;
use crate::run::steps::Steps;
use crate::step::{PROBES, Probe, Who};
use crate::workload::{Session, StopSign};

/// The timeout of a request in a healthy cluster of fast machines.
pub(crate) const SERVING_PATIENCE: Duration = Duration::from_millis(500);
const KEY: &str = "serving";

impl Steps {
    /// Starts a background check that a request succeeds within the time `within`.
    pub(crate) async fn serves(
        &mut self,
        probe: Probe,
        via: Option<&Who>,
        within: Duration,
        dice: &mut Dice,
    ) {
        let (via, named) = match via {
            Some(who) => (self.selector.resolve(who, dice).await, format!("`{who}`")),
            None => (self.members.all().collect(), "any member".to_owned()),
        };
        if via.is_empty() {
            let now = self.world.true_time();
            let message = format!(
                "the script expects a {probe} through {named} to succeed at {}, \
                 but no member matched this selection",
                moment(&self.world, now)
            );
            self.findings.add("availability", message);
            return;
        }
        let (start, served) = (self.world.true_time(), StopSign::default());
        let deadline = start + within;
        // The members are tried in parallel, so that an unreachable member does not use up the time of the others.
        for (member, number) in
            via.iter().flat_map(|member| (0..PROBES).map(move |number| (member, number)))
        {
            let session = self.sessions.pop().expect("the check has a session for each probe");
            let probing =
                retry(self.world.clone(), session, probe, *member, deadline, served.clone());
            drop(SimRuntime::spawn(async move {
                SimRuntime::sleep(within * u32::from(number) / u32::from(PROBES)).await;
                probing.await;
            }));
        }
        let (world, findings) = (self.world.clone(), self.findings.clone());
        drop(SimRuntime::spawn(async move {
            SimRuntime::sleep(within).await;
            if served.is_raised() {
                return;
            }
            let message = format!(
                "none of the members {via:?} acknowledged a {probe} between {} and {}, \
                 although the script expects the cluster to be available",
                moment(&world, start),
                moment(&world, deadline)
            );
            findings.add_since(start, "availability", message);
        }));
    }
}

/// Sends requests to `member` until the deadline, or until any probe of the check succeeds and raises `served`.
async fn retry(
    world: World,
    mut session: Session,
    probe: Probe,
    member: usize,
    deadline: Duration,
    served: StopSign,
) {
    while !served.is_raised() && world.true_time() < deadline {
        let request = probe_request(probe, &session);
        if session.call(member, request, SERVING_PATIENCE).await.is_some() {
            served.raise();
            return;
        }
        SimRuntime::sleep(Duration::from_millis(50)).await;
    }
}

pub(crate) fn probe_request(probe: Probe, session: &Session) -> Request {
    match probe {
        Probe::Write => serving_put(session),
        Probe::Read => Request::Range(RangeRequest { key: KEY.into(), ..RangeRequest::default() }),
    }
}

/// A write that checks whether the cluster serves.
pub(crate) fn serving_put(session: &Session) -> Request {
    let op = session.recorder().new_op();
    let value = format!("serving {op}");
    Request::Put(PutRequest {
        key: KEY.into(),
        value: value.as_str().into(),
        ..PutRequest::default()
    })
}
