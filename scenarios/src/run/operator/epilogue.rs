//! Ends a clean run with the mistake or the drill of its plan. The history does not include this part.

use std::time::Duration;

use sim::random::Stream;

use super::drills::Instructor;
use super::mistakes::{CarelessOperator, Trouble};
use crate::dice::Dice;
use crate::plan::Plan;
use crate::run::checks::findings::Findings;
use crate::run::cluster::members::Members;
use crate::workload::{Machine, Recorder, Session};

/// Returns the description of the mistake or the drill, or `None` if the cluster is in no state for it. `limit` is the
/// time limit of a recovery.
pub(crate) async fn run(
    plan: &Plan,
    members: &Members,
    recorder: &Recorder,
    findings: &Findings,
    limit: Duration,
) -> Option<String> {
    let (world, cluster) = (&members.world, &plan.cluster);
    if plan.workload.users > 0 {
        return None;
    }
    let (begin, members) = (world.true_time(), members.clone());
    let dice = Dice::new(world.streams().source(Stream::Fault, "mistake"));
    let (checker, name, description, result) = if let Some(mistake) = cluster.mistake {
        members.log.note(&mistake.description());
        let client = members.client("careless-operator");
        let session = Session::new(Machine::new(client.clone(), world), recorder);
        let operator = CarelessOperator { members, client, session, dice, limit };
        ("mistake", mistake.name(), mistake.description(), operator.make(mistake).await)
    } else {
        let drill = cluster.drill.filter(|_| cluster.speeds.is_default())?;
        members.log.note(&drill.description());
        let (client, plan) = (members.client("instructor"), cluster.clone());
        let host = client.host().clone();
        let conducting = host.spawn(Instructor { members, client, dice, plan }.conduct(drill));
        (
            "drill",
            drill.name(),
            drill.description(),
            conducting.await.expect("a drill does not panic"),
        )
    };
    match result {
        Ok(()) => {}
        Err(Trouble::Unsuitable) => return None,
        Err(Trouble::Violation(problem)) => {
            findings.add_since(begin, checker, format!("after `{name}`, {problem}"));
        }
    }
    Some(description)
}
