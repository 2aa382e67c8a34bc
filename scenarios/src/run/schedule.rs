//! Draws the time and the targets of each step.
//!
//! The random draws are keyed by the step's text and by the number of identical steps before it, not by its position.
//! Adding or removing a step therefore does not change the decisions for other steps, so a failing schedule can be
//! reduced by hand.

use std::collections::BTreeMap;
use std::time::Duration;

use sim::Streams;
use sim::random::{Key, Stream};

use crate::dice::Dice;
use crate::step::Step;

/// A step with its random decisions.
#[derive(Debug)]
pub(super) struct Moment<'a> {
    pub(super) at: Duration,
    pub(super) step: &'a Step,
    /// The random generator for the step's other choices, such as its targets.
    pub(super) dice: Dice,
}

/// The steps sorted by time. Simultaneous steps keep their order.
pub(super) fn moments<'a>(streams: &Streams, steps: &'a [Step]) -> Vec<Moment<'a>> {
    let mut said: BTreeMap<String, u64> = BTreeMap::new();
    let mut moments: Vec<Moment<'_>> = steps
        .iter()
        .map(|step| {
            let text = step.to_string();
            let times = said.entry(text.clone()).or_default();
            *times += 1;
            let key = Key::of("moment of a step").text(&text).number(*times);
            let range = *step.at.start()..*step.at.end();
            let at = streams.draw(Stream::Fault, key).duration(&range);
            let source = streams.source(Stream::Fault, &format!("step {times} {text}"));
            Moment { at, step, dice: Dice::new(source) }
        })
        .collect();
    moments.sort_by_key(|moment| moment.at);
    moments
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::script::parse;

    /// The decisions about each step: its time and the next random number.
    fn decisions(seed: u64, lines: &[&str]) -> BTreeSet<(String, Duration, u64)> {
        let text = format!("# A test.\nduration 1m\n{}\n", lines.join("\n"));
        let plan = parse("test", &text).unwrap_or_else(|error| panic!("{error}"));
        let decided = moments(&Streams::new(seed), &plan.steps).into_iter();
        let decided = decided.map(|mut it| (it.step.to_string(), it.at, it.dice.below(1 << 40)));
        decided.collect()
    }

    #[test]
    fn adding_or_removing_a_step_keeps_the_draws_of_other_steps() {
        let lines = [
            "at 1s..3s kill any",
            "at 2s..4s kill any",
            "at 4s restart all",
            "at 5s..9s pause any for 1s",
            "at 5s..9s pause any for 1s",
            "at 9s partition minority any",
        ];
        for seed in 0..20 {
            let all = decisions(seed, &lines);
            assert_eq!(all.len(), lines.len());
            for at in 0..lines.len() {
                let mut fewer = lines.to_vec();
                fewer.remove(at);
                let fewer = decisions(seed, &fewer);
                assert!(fewer.is_subset(&all) && fewer.len() + 1 == all.len(), "{fewer:?}");
                let mut more = lines.to_vec();
                let time = lines[at].split([' ', '.']).nth(1).expect("a step has a time");
                let new = format!("at {time} heal");
                more.insert(at, &new);
                let more = decisions(seed, &more);
                assert!(all.is_subset(&more) && all.len() + 1 == more.len(), "{more:?}");
            }
        }
    }

    #[test]
    fn repeated_steps_and_different_seeds_get_different_draws() {
        let lines = ["at 1s..9s kill any", "at 1s..9s kill any"];
        assert_eq!(decisions(7, &lines).len(), 2);
        assert!(decisions(7, &lines).is_disjoint(&decisions(8, &lines)));
    }
}
