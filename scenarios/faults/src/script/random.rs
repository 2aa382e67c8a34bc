//! Draws the faults of a seed.

use std::time::Duration;

use client_faults::{ClientFaultKind, Trigger, ordinal, random};
use scenario_language::Span;
use sim_random::dice::Dice;
use sim_random::{Stream, Streams};

use super::Step;
use crate::Result;
use crate::cli::Setup;

/// A name that `--faults` accepts.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Kind(&'static str);

/// The forms of the faults that `client-faults` does not draw. `_` stands for a duration.
const FORMS: [(&str, &[&str]); 10] = [
    ("kill", &["kill leader for _", "kill any for _", "kill all for _"]),
    ("pause", &["pause leader for _", "pause any for _", "pause all for _"]),
    ("pause-program", &["pause program for _"]),
    ("move-leader", &["move-leader follower"]),
    ("partition", &["partition minority leader for _", "cut all from all for _"]),
    ("cut", &["cut any from clients for _", "cut all from clients for _"]),
    ("reset", &["reset clients - all"]),
    ("stale-reads", &["stale-reads for _"]),
    ("expire-tokens", &["expire-tokens"]),
    (RESTORE, &["restore-snapshot bumped"]),
];
const RESTORE: &str = "restore-snapshot";

impl Kind {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let of_clients = ClientFaultKind::ALL.iter().map(|kind| kind.name());
        of_clients.chain(FORMS.map(|(name, _)| name)).map(Self)
    }

    pub(crate) fn name(self) -> &'static str {
        self.0
    }

    /// A restore loses acknowledged writes, which few programs are meant to survive.
    pub(crate) fn is_default(self) -> bool {
        self.0 != RESTORE
    }

    pub(crate) fn is_possible(self, setup: &Setup) -> bool {
        match self.0 {
            "move-leader" | "partition" | "stale-reads" => setup.members > 1,
            "expire-tokens" => setup.auth,
            _ => true,
        }
    }

    fn draw(self, dice: &mut Dice, lasting: Span) -> String {
        if let Some(kind) = ClientFaultKind::of(self.0) {
            return random::client_fault(kind, dice, lasting);
        }
        let forms = FORMS.iter().filter(|(name, _)| *name == self.0).flat_map(|(_, forms)| *forms);
        dice.pick(&forms.collect::<Vec<_>>()).replace('_', &lasting.to_string())
    }
}

/// The steps with a time lie within `duration`, which begins at `latest_start` or earlier.
pub(crate) fn draw(
    kinds: &[Kind],
    members: usize,
    (latest_start, duration): (Duration, Duration),
    seed: u64,
) -> Result<Vec<Step>> {
    let mut dice = Dice::new(Streams::new(seed).source(Stream::Fault, "steps"));
    let mut obstacles = kinds.to_vec();
    obstacles.retain(|kind| random::OBSTACLES.iter().any(|it| it.name() == kind.0));
    let mut lines = random::steps(&mut dice, kinds, &obstacles, duration, Kind::draw);
    if lines.iter().any(|line| line.contains(RESTORE)) {
        lines.insert(0, format!("after {} call save-snapshot", dice.pick(&["first", "third"])));
    }
    let start = dice.millis(0..=latest_start.as_millis() as u64);
    let delayed = |step: Step| match step.trigger {
        Some(Trigger::At(time)) => {
            step.tied_to(&format!("at {}", Span(start + time)), members, seed).unwrap_or(step)
        }
        _ => step,
    };
    lines.iter().map(|line| Ok(delayed(Step::parse(1, line, members, seed)?))).collect()
}

/// Steps that hit one kind of call. The other faults mostly hit all calls at once, so they rarely let a write succeed
/// after a failed read, or fail only the second of two writes.
pub(crate) fn draw_aimed(
    kinds: &[Kind],
    members: usize,
    duration: Duration,
    seed: u64,
) -> Result<Vec<Step>> {
    let mut dice = Dice::new(Streams::new(seed).source(Stream::Fault, "aimed steps"));
    let mut lines = Vec::new();
    for call in ["put", "delete", "txn"] {
        let fault = *dice.pick(&["lose-reply", "lose-reply", "fail-call with timeout"]);
        lines.push(format!("on {} {call} {fault}", ordinal(dice.between(2..=12))));
    }
    // Client libraries repeat a failed read until its deadline.
    let at = Span(dice.millis(0..=duration.as_millis() as u64 / 2));
    let call = *dice.pick(&["read", "read", "put", "delete"]);
    lines
        .push(format!("at {at} fail-call with timeout only {call} for {}", Span(duration * 2 / 5)));
    let steps = lines.iter().map(|line| Step::parse(1, line, members, seed));
    let mut steps: Vec<Step> = steps.collect::<Result<_, _>>()?;
    steps.retain(|step| kinds.iter().any(|kind| kind.0 == step.verb) && dice.percent(60));
    // These steps make a program start over, which hides the bugs that need it to go on undisturbed.
    Ok(if dice.percent(50) { steps } else { Vec::new() })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use client_faults::ClientFault;

    use super::*;
    use crate::script::Fault;

    #[test]
    fn every_kind_is_drawn_and_parses() {
        let kinds: Vec<Kind> = Kind::all().collect();
        let times = (Duration::ZERO, Duration::from_secs(10));
        let steps = (0..200).flat_map(|seed| draw(&kinds, 3, times, seed).unwrap());
        let verbs: BTreeSet<&str> = steps
            .map(|it| if it.text.contains("program") { "pause-program" } else { it.verb })
            .collect();
        assert_eq!(verbs, kinds.iter().map(|kind| kind.0).chain(["save-snapshot"]).collect());
    }

    fn aimed(kinds: &[Kind]) -> Vec<Vec<Step>> {
        (0..200).map(|seed| draw_aimed(kinds, 3, Duration::from_secs(10), seed).unwrap()).collect()
    }

    #[test]
    fn aimed_steps_hit_one_kind_of_call_and_spare_many_seeds() {
        let seeds = aimed(&Vec::from_iter(Kind::all()));
        assert!((80..130).contains(&seeds.iter().filter(|steps| steps.is_empty()).count()));
        let mut hit = BTreeSet::new();
        for step in seeds.iter().flatten() {
            let Fault::Client(ClientFault::Calls(_, filter, lasting)) = &step.fault else {
                panic!("`{}` hits no call", step.text)
            };
            if let Some(Trigger::At(time)) = step.trigger {
                assert!(time + lasting.unwrap() < Duration::from_secs(10), "{}", step.text);
            }
            hit.insert(format!("{} {}", step.verb, filter.kind.name()));
        }
        let wanted = "fail-call delete, fail-call put, fail-call read, fail-call txn, \
                      lose-reply delete, lose-reply put, lose-reply txn";
        assert_eq!(Vec::from_iter(hit).join(", "), wanted);
    }

    #[test]
    fn aimed_steps_have_only_the_wanted_kinds() {
        let verbs =
            |kind| BTreeSet::from_iter(aimed(&[Kind(kind)]).iter().flatten().map(|it| it.verb));
        assert_eq!(verbs("lose-reply"), ["lose-reply"].into());
        assert_eq!(verbs("kill"), [].into());
    }

    #[test]
    fn the_seeds_reach_every_part_of_a_long_suite() {
        let (kinds, times) = (Vec::from_iter(Kind::all()), (90, 10));
        let times = (Duration::from_secs(times.0), Duration::from_secs(times.1));
        let steps = (0..20).flat_map(|seed| draw(&kinds, 3, times, seed).unwrap());
        let quarters = steps.filter_map(|step| match step.trigger? {
            Trigger::At(time) => Some(time.as_secs() / 25),
            _ => None,
        });
        assert_eq!(BTreeSet::from_iter(quarters), (0..4).collect());
    }
}
