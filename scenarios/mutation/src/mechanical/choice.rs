//! Chooses the seeds of a search. A large survey has more seeds that reach a mutant than one search can run.

use std::collections::BTreeMap;
use std::time::Duration;

use reports::Run;

/// What a run of the survey did, and how long it took.
pub(crate) struct Profile {
    /// One id for each kind of fault and rare state that the run had.
    features: Vec<usize>,
    time: Duration,
}

/// Returns the profile of each seed.
pub(crate) fn profiles<'a>(runs: impl Iterator<Item = &'a Run>) -> BTreeMap<u64, Profile> {
    let mut numbers = BTreeMap::new();
    let mut profiles = BTreeMap::new();
    for run in runs {
        let counts = run.struck.iter().chain(&run.reached).filter(|(_, count)| **count > 0);
        let features = counts.map(|(name, _)| {
            let next = numbers.len();
            *numbers.entry(name).or_insert(next)
        });
        let time = Duration::from_micros(run.wall_us.max(1));
        profiles.insert(run.seed, Profile { features: features.collect(), time });
    }
    profiles
}

/// Returns seeds that fit into the budget, but at least one, and their time.
///
/// Cheap runs with features that the earlier ones lack come first, and a rare feature is worth more than a common one.
/// The choice does not depend on the mutant's effect.
pub(crate) fn choose(mut left: Vec<(u64, &Profile)>, budget: Duration) -> (Vec<u64>, Duration) {
    let limit = left.iter().map(|(_, profile)| profile.time).min().unwrap_or_default().max(budget);
    left.retain(|(_, profile)| profile.time <= limit);
    let features = left.iter().flat_map(|(_, profile)| &profile.features);
    let mut counts = vec![0_u32; features.clone().max().map_or(0, |last| last + 1)];
    features.for_each(|feature| counts[*feature] += 1);
    let mut worth: Vec<f64> = counts.iter().map(|count| f64::from(*count).sqrt().recip()).collect();
    let (mut seeds, mut spent) = (Vec::new(), Duration::ZERO);
    loop {
        let gains = left.iter().map(|(_, Profile { features, time })| {
            features.iter().map(|feature| worth[*feature]).sum::<f64>() / time.as_secs_f64()
        });
        let Some((best, _)) = gains.enumerate().max_by(|one, other| one.1.total_cmp(&other.1))
        else {
            return (seeds, spent);
        };
        let (seed, profile) = left.swap_remove(best);
        profile.features.iter().for_each(|feature| worth[*feature] /= 2.0);
        seeds.push(seed);
        spent += profile.time;
        left.retain(|(_, profile)| spent + profile.time <= budget);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(runs: &[(&[usize], u64)], budget: u64) -> Vec<u64> {
        let profile = |(features, seconds): &(&[usize], u64)| Profile {
            features: features.to_vec(),
            time: Duration::from_secs(*seconds),
        };
        let profiles: Vec<Profile> = runs.iter().map(profile).collect();
        choose((0..).zip(&profiles).collect(), Duration::from_secs(budget)).0
    }

    #[test]
    fn a_new_feature_comes_before_a_cheaper_repetition() {
        assert_eq!(chosen(&[(&[0], 10), (&[0], 11), (&[1], 15)], 25), [0, 2]);
    }

    #[test]
    fn a_rare_feature_comes_before_a_common_one() {
        assert_eq!(chosen(&[(&[0], 10), (&[0], 10), (&[0], 10), (&[1], 12)], 12), [3]);
    }

    #[test]
    fn every_seed_runs_if_the_budget_suffices() {
        assert_eq!(chosen(&[(&[], 1), (&[0], 2), (&[0], 1)], 4), [2, 1, 0]);
    }

    #[test]
    fn one_seed_runs_even_beyond_the_budget() {
        assert_eq!(chosen(&[(&[0], 9), (&[1], 5)], 1), [1]);
        assert_eq!(chosen(&[(&[0, 1, 2, 3], 3), (&[0], 1)], 2), [1]);
        assert_eq!(chosen(&[], 1), [0; 0]);
    }
}
