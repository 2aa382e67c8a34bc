//! Ends a clean run with the mistake or the drills of its plan. The history does not include this part.

use std::time::Duration;

use sim::random::Stream;

use super::drills::Instructor;
use super::mistakes::{CarelessOperator, Checked, Trouble};
use crate::dice::Dice;
use crate::plan::{Action, ClusterPlan, Plan};
use crate::run::checks::findings::Findings;
use crate::run::cluster::members::Members;
use crate::run::shared::Shared;
use crate::workload::{Machine, Recorder, Session};

/// Returns the descriptions of the mistake or the drills for which the cluster was in the right state. `limit` is the
/// time limit of a recovery.
pub(crate) async fn run(
    plan: &Plan,
    members: &Members,
    recorder: &Recorder,
    findings: &Findings,
    limit: Duration,
) -> Vec<String> {
    let (world, cluster, mut made) = (&members.world, &plan.cluster, Vec::new());
    if plan.workload.users > 0 {
        return made;
    }
    let (members, dice) =
        (members.clone(), Dice::new(world.streams().source(Stream::Fault, "mistake")));
    // Returns whether the cluster was in the right state.
    let report = |begin, checker, name, result: Checked| match result {
        Ok(()) => true,
        Err(Trouble::Unsuitable) => false,
        Err(Trouble::Violation(problem) | Trouble::WrongAnswer(problem)) => {
            findings.add_since(begin, checker, format!("after `{name}`, {problem}"));
            true
        }
    };
    if let Some(mistake) = cluster.mistake {
        members.log.note(&mistake.description());
        let (begin, client) = (world.true_time(), members.client("careless-operator"));
        let session = Session::new(Machine::new(client.clone(), world), recorder);
        let result = CarelessOperator { members, client, session, dice, limit }.make(mistake).await;
        made.extend(
            report(begin, "mistake", mistake.name(), result).then(|| mistake.description()),
        );
    } else if cluster.speeds.is_default() {
        let (client, variants) = (members.client("instructor"), Shared::default());
        for (place, drill) in cluster.drills.iter().copied().enumerate() {
            members.log.note(&drill.description());
            let dice = Dice::new(world.streams().source(Stream::Fault, drill.name()));
            let instructor = Instructor {
                members: members.clone(),
                client: client.clone(),
                dice,
                variants: variants.clone(),
                plan: ClusterPlan { auto_compaction: auto_compaction(plan), ..cluster.clone() },
            };
            let begin = world.true_time();
            let result = client
                .host()
                .spawn(instructor.conduct(drill, place + 1 == cluster.drills.len()))
                .await;
            let result = result.expect("a drill does not panic");
            made.extend(report(begin, "drill", drill.name(), result).then(|| drill.description()));
            made.append(&mut variants.lock());
            if !findings.list().is_empty() {
                break;
            }
        }
    }
    made
}

/// The period of automatic compaction, which a `reload` step may have turned on.
fn auto_compaction(plan: &Plan) -> Duration {
    let reloaded = plan.steps.iter().filter_map(|step| match &step.action {
        Action::Reload(_, reload) => reload.auto_compaction,
        _ => None,
    });
    reloaded.fold(plan.cluster.auto_compaction, Duration::max)
}
