//! Summarises measured times.

use std::time::Duration;

pub(crate) fn describe(times: &[Duration]) -> String {
    if times.is_empty() {
        return "not measured".to_owned();
    }
    let mut sorted = times.to_vec();
    sorted.sort();
    let at = |percent: usize| sorted[(sorted.len() * percent).div_ceil(100) - 1].as_millis();
    format!("median {} ms, p99 {} ms, maximum {} ms", at(50), at(99), at(100))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_the_nearest_rank() {
        let times: Vec<_> = (1..=200).rev().map(Duration::from_millis).collect();
        assert_eq!(describe(&times), "median 100 ms, p99 198 ms, maximum 200 ms");
        assert_eq!(describe(&times[199..]), "median 1 ms, p99 1 ms, maximum 1 ms");
    }
}
