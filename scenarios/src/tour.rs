//! Selects a few scripts that, together with the first random plans, use every feature of the scenario language.

use std::collections::{BTreeMap, BTreeSet};

use crate::plan::Plan;
use crate::script::setting_words;
use crate::swarm;

/// The tour includes the random plans of this many seeds.
pub(crate) const SEEDS: u64 = 100;
/// A random step may do nothing, so a script must show a feature that fewer random plans have.
const PLANS_MIN: usize = 3;

/// These scripts reach the rare states that few random plans reach. No word of the language implies those states.
const RARE_SCRIPTS: [&str; 4] = [
    "membership-is-overwritten",
    "fragments-then-progress",
    "torn-tails-of-one-member",
    "leases-expire-after-elections",
];

/// The settings, steps, actors and mistakes of a plan, by their names.
fn features(plan: &Plan) -> BTreeSet<String> {
    let (text, cluster) = (plan.to_string(), &plan.cluster);
    let settings = setting_words().filter(|word| text.contains(&format!("\n{word} ")));
    let names = settings
        .chain(plan.steps.iter().map(|step| step.action.kind().name()))
        .chain(cluster.actors().map(|actor| actor.name()))
        .chain(cluster.mistake.map(|mistake| mistake.name()))
        .chain(cluster.proxy.map(|proxy| proxy.name()))
        .chain(RARE_SCRIPTS.into_iter().filter(|name| *name == plan.name));
    names.map(str::to_owned).collect()
}

/// The features that the random plans have often enough. Omits actors and mistakes, because a random plan may leave
/// the cluster in no state for them.
fn random_features() -> BTreeSet<String> {
    let without_ending = |seed| {
        let mut plan = swarm::plan(seed);
        (plan.cluster.drills, plan.cluster.mistake) = (Vec::new(), None);
        features(&plan)
    };
    let mut plans = BTreeMap::<String, usize>::new();
    for feature in (0..SEEDS).flat_map(without_ending) {
        *plans.entry(feature).or_default() += 1;
    }
    plans.into_iter().filter(|(_, count)| *count >= PLANS_MIN).map(|(name, _)| name).collect()
}

/// A rough measure of the CPU time of a run.
fn cost(plan: &Plan) -> f64 {
    let requests =
        plan.workload.clients as f64 * plan.duration.div_duration_f64(plan.workload.pace);
    let load = requests + 10.0 * plan.duration.as_secs_f64() + 4.0 * plan.cluster.overwrites as f64;
    load * plan.cluster.members as f64
}

/// Removes the scripts of the tour from `scripts`, and returns them.
pub(crate) fn take(scripts: &mut Vec<Plan>) -> Vec<Plan> {
    let random = random_features();
    let mut missing: Vec<BTreeSet<String>> =
        scripts.iter().map(|plan| &features(plan) - &random).collect();
    let mut tour = Vec::new();
    loop {
        let gain = |place: usize| missing[place].len() as f64 / cost(&scripts[place]);
        let useful = (0..scripts.len()).filter(|place| !missing[*place].is_empty());
        let Some(best) = useful.max_by(|one, other| gain(*one).total_cmp(&gain(*other))) else {
            return tour;
        };
        let shown = missing.remove(best);
        missing.iter_mut().for_each(|features| features.retain(|it| !shown.contains(it)));
        tour.push(scripts.remove(best));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::library;
    use crate::plan::{Actor, Mistake};
    use crate::run::{Options, RARE_STATES, simulate};

    #[test]
    fn the_tour_has_every_actor_mistake_and_random_step() {
        let shown: BTreeSet<String> = take(&mut library::all().unwrap())
            .iter()
            .flat_map(features)
            .chain(random_features())
            .collect();
        let missing: Vec<&str> = (swarm::kinds().into_iter().map(|kind| kind.name()))
            .chain(Actor::ALL.iter().map(|actor| actor.name()))
            .chain(Mistake::ALL.iter().map(|mistake| mistake.name()))
            .chain(["tls", "grpc", "json", "audit", "backups", "discovery", "users", "electors"])
            .chain(RARE_SCRIPTS)
            .filter(|name| !shown.contains(*name))
            .collect();
        assert_eq!(missing, [""; 0]);
    }

    #[test]
    fn the_tour_reaches_every_rare_state() {
        let mut scripts = library::all().unwrap();
        scripts.retain(|plan| RARE_SCRIPTS.contains(&&*plan.name));
        let scripts = scripts.into_iter().map(|plan| (plan, 0));
        let mut missing = BTreeSet::from(RARE_STATES);
        // Only the checkers find out what happened to a write of unknown outcome.
        missing.retain(|state| !state.contains("unknown outcome"));
        for (plan, seed) in scripts.chain((0..SEEDS).map(|seed| (swarm::plan(seed), seed))) {
            let reached = simulate(&plan, seed, &Options::default()).reached;
            missing.retain(|state| !reached.contains_key(*state));
            if missing.is_empty() {
                return;
            }
        }
        panic!("the tour never reaches {missing:?}");
    }
}
