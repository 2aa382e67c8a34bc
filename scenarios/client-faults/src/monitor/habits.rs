//! The checks `stalled-work` and `lost-value`, which compare a run with the runs without faults.

use std::time::Duration;

use reports::Finding;

use super::check::finding;
use super::conduct::{Beat, Conduct, Rhythm, Stage, Values};

/// Fewer occurrences in a run may be chance.
const EVIDENCE_MIN: u64 = 3;
/// A habit must show this many times within a run, and within the time to recover.
const MARGIN: u32 = 3;
/// A call that began under a fault may take effect this much later.
const AFTERMATH: Duration = Duration::from_millis(500);

/// What a program has done in all its runs without faults.
#[derive(Clone, Default)]
pub struct Habits(Vec<Conduct>);

impl Habits {
    /// These checks are not in [`Check`](super::Check), because the simulator has no run without faults.
    pub const CHECKS: [&str; 2] = [Self::LOST_VALUE, Self::STALLED_WORK];
    pub const LOST_VALUE: &str = "lost-value";
    pub const STALLED_WORK: &str = "stalled-work";

    pub fn learn(&mut self, run: Conduct) {
        self.0.push(run);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The findings about a run whose faults ended at `calm`. The program may still resolve `stalled-work`.
    pub fn broken_by(&self, run: &Conduct, calm: Duration, recovery: Duration) -> Vec<Finding> {
        if !self.can_judge(run) {
            return Vec::new();
        }
        let lost = self.lost_value(run).map(|(at, message)| {
            let rule = "A value that is never replaced or never falls without faults does not do so under faults.";
            let advice = "Treat a failed read as an error, and write only if the key has the revision that you read.";
            finding(Self::LOST_VALUE, rule, Some(advice), at, message)
        });
        let calm = calm + AFTERMATH;
        let stalled = self.stuck(run, calm, recovery).or_else(|| self.ceased(run, calm, recovery));
        let stalled = stalled.map(|(at, message)| {
            let rule = "Work that always goes on without faults goes on after the faults.";
            let advice = "Change related keys in one transaction. After an error, read what was applied, and continue.";
            finding(Self::STALLED_WORK, rule, Some(advice), at, message)
        });
        lost.into_iter().chain(stalled).collect()
    }

    /// Each check, and whether the program has a habit that it judges.
    pub fn chances(&self, run: &Conduct, recovery: Duration) -> Vec<(&'static str, bool)> {
        let Some(first) = self.0.first().filter(|_| self.can_judge(run)) else {
            return Self::CHECKS.map(|check| (check, false)).into();
        };
        let has_value = first.values.iter().any(|(pattern, values)| {
            self.only_rises(pattern) || (values.is_read && self.is_constant(pattern))
        });
        let has_work = first.exits.keys().any(|it| !it.is_empty() && self.is_passing(it, recovery))
            || first.beats.keys().any(|it| self.is_steady(it, recovery));
        vec![(Self::LOST_VALUE, has_value), (Self::STALLED_WORK, has_work)]
    }

    fn can_judge(&self, run: &Conduct) -> bool {
        !self.0.is_empty() && !self.0.iter().chain([run]).any(|it| it.is_incomplete)
    }

    fn only_rises(&self, pattern: &str) -> bool {
        let rises = |it: &Values| it.is_read && it.rises >= EVIDENCE_MIN && it.rises == it.changes;
        self.0.iter().all(|run| run.values.get(pattern).is_some_and(rises))
    }

    fn is_constant(&self, pattern: &str) -> bool {
        self.0.iter().all(|run| run.values.get(pattern).is_some_and(|it| it.changes == 0))
    }

    fn is_passing(&self, stage: &Stage, limit: Duration) -> bool {
        self.0.iter().all(|run| is_passing(run, stage, limit))
    }

    fn is_steady(&self, beat: &Beat, limit: Duration) -> bool {
        self.0.iter().all(|run| is_steady(run, beat, limit))
    }

    fn lost_value(&self, run: &Conduct) -> Option<(Duration, String)> {
        run.values.iter().find_map(|(pattern, values)| {
            let ((at, text), habit) = if self.only_rises(pattern) {
                (values.fall.as_ref()?, "only rises")
            } else if self.is_constant(pattern) {
                (values.blind_write.as_ref()?, "never changes")
            } else {
                return None;
            };
            Some((*at, format!("{text}; without faults, it {habit}")))
        })
    }

    fn stuck(&self, run: &Conduct, calm: Duration, limit: Duration) -> Option<(Duration, String)> {
        let mut resting = Vec::from_iter(run.items.values().filter(|it| it.since < calm));
        resting.sort_by_key(|it| (&it.stage, it.since));
        resting.dedup_by_key(|it| &it.stage);
        resting.retain(|it| self.is_passing(&it.stage, limit));
        let item = resting.into_iter().min_by_key(|it| it.since)?;
        let keys = item.stage.iter().map(|(key, value)| match value {
            Some(value) => format!("{key} = \"{value}\""),
            None => format!("{key} deleted"),
        });
        let message = format!(
            "nothing followed the change of {}; without faults, this state always ends: {}",
            item.key,
            Vec::from_iter(keys).join(", ")
        );
        Some((item.since, message))
    }

    fn ceased(&self, run: &Conduct, calm: Duration, limit: Duration) -> Option<(Duration, String)> {
        // Other keys may have taken over, such as those of another leader.
        let is_new = |beat| !self.is_steady(beat, limit);
        let has_moved = run
            .beats
            .iter()
            .any(|(beat, it)| matches!(beat, Beat::Put(_)) && it.last >= calm && is_new(beat));
        let (beat, rhythm) = run
            .beats
            .iter()
            .find(|(beat, it)| it.last < calm && !has_moved && self.is_steady(beat, limit))?;
        let what = match beat {
            Beat::Put(keys) => format!("the program no longer changes {keys}"),
            Beat::Delete(keys) => format!("the program no longer deletes {keys}"),
            Beat::Sum(keys, sum) => format!("the numbers in {keys} no longer add up to {sum}"),
        };
        Some((rhythm.last, format!("{what}, unlike in the runs without faults")))
    }
}

/// Whether every item soon leaves `stage`.
fn is_passing(run: &Conduct, stage: &Stage, limit: Duration) -> bool {
    let Some(exits) = run.exits.get(stage) else { return false };
    // A cycle may end, for example with its session. Only its clean-up is still due then.
    let may_end = exits.is_revisited && exits.has_put;
    if exits.count < EVIDENCE_MIN || may_end {
        return false;
    }
    let staying = run.items.values().filter(|it| it.stage == *stage);
    let longest = staying.map(|it| run.lasted - it.since).fold(exits.longest_stay, Duration::max);
    longest * MARGIN <= run.lasted.min(limit)
}

fn is_steady(run: &Conduct, beat: &Beat, limit: Duration) -> bool {
    let Some(&Rhythm { count, last, longest_pause, held }) = run.beats.get(beat) else {
        return false;
    };
    // A transfer in two writes passes through other sums.
    if matches!(beat, Beat::Sum(..)) && held * 2 < last {
        return false;
    }
    count >= EVIDENCE_MIN && longest_pause.max(run.lasted - last) * MARGIN <= run.lasted.min(limit)
}

#[cfg(test)]
mod tests {
    use detcd_api::mvccpb::KeyValue;

    use super::super::Keys;
    use super::super::tests::assert_finds;
    use super::*;

    const ROUNDS: u32 = 30;
    const SECOND: Duration = Duration::from_secs(1);

    /// Each second has one round of changes, such as `/a=1` for a put and `/a` for a deletion.
    fn conduct(round: impl Fn(u32) -> String) -> Conduct {
        let (mut conduct, mut keys) = (Conduct::default(), Keys::default());
        for number in 0..ROUNDS {
            for change in round(number).split_whitespace() {
                let (key, value) = change.split_once('=').unwrap_or((change, ""));
                let kv = KeyValue {
                    key: key.to_owned().into(),
                    value: value.to_owned().into(),
                    version: change.contains('=').into(),
                    ..KeyValue::default()
                };
                conduct.changed(keys.get(&kv.key), &kv, SECOND * number);
                conduct.committed(SECOND * number);
                keys.apply(kv);
            }
        }
        conduct.values.values_mut().for_each(|it| it.is_read = true);
        conduct.lasted = SECOND * ROUNDS;
        conduct
    }

    #[track_caller]
    fn expect(usual: impl Fn(u32) -> String, faulty: impl Fn(u32) -> String, wanted: Option<&str>) {
        let habits = Habits(vec![conduct(usual)]);
        assert_finds(&habits.broken_by(&conduct(faulty), SECOND * 10, SECOND * 20), wanted);
    }

    #[test]
    fn an_item_must_not_rest_where_items_always_move_on() {
        let job = |n| format!("/jobs/{n}=new /jobs/{n} /results/{n}=ok");
        let fifth = |text: &'static str| move |n| if n == 5 { text.to_owned() } else { job(n) };
        expect(job, job, None);
        expect(job, fifth("/jobs/5=new /jobs/5"), Some("change of /jobs/5"));
        expect(job, fifth("/jobs/5=new /jobs/5 /rejected/5=why"), None);
    }

    #[test]
    fn a_cycle_may_end_after_its_clean_up() {
        let turn = |session| format!("/locks/{session}=held /locks/{session}");
        expect(|_| turn(1), |n| turn(1 + n / 5), None);
        expect(
            |_| turn(1),
            |n| if n == 0 { "/locks/1=held".to_owned() } else { turn(2) },
            Some("/locks/1"),
        );
    }

    #[test]
    fn steady_changes_must_go_on_somewhere() {
        let until = |end| move |n| if n < end { format!("/alice={n}") } else { String::new() };
        expect(until(ROUNDS), until(5), Some("no longer changes /alice"));
        expect(until(15), until(5), None);
        expect(until(ROUNDS), |n| format!("/{}={n}", if n < 5 { "alice" } else { "bob" }), None);
        let standby = move |n| if n == 0 { "/bob=x".to_owned() } else { until(ROUNDS)(n) };
        expect(standby, |n| format!("/{}={n}", if n < 5 { "alice" } else { "bob" }), None);
    }

    #[test]
    fn a_constant_sum_must_return() {
        let transfer = |n, lost| format!("/cash/1={} /cash/2={}", 100 - n, n - lost);
        expect(|n| transfer(n, 0), |n| transfer(n, u32::from(n > 5) * 3), Some("add up to 100"));
    }

    #[test]
    fn only_a_constant_must_survive_a_failed_read() {
        let mut blind = conduct(|n| format!("/id={}", n / 20));
        blind.values.get_mut("/id").unwrap().blind_write = Some((SECOND, String::new()));
        for (period, findings) in [(ROUNDS, 1), (20, 0)] {
            let habits = Habits(vec![conduct(|n| format!("/id={}", n / period))]);
            assert_eq!(habits.broken_by(&blind, SECOND, SECOND).len(), findings);
        }
    }

    #[test]
    fn a_rising_number_must_not_fall() {
        let count = |period| move |n| format!("/count={}", n % period);
        expect(count(ROUNDS), count(7), Some("fell from 6 to 0"));
        expect(count(20), count(7), None);
    }
}
