//! Converts the true times of a run to the times of its script, which all reports use.
//!
//! The script starts when the cluster is ready. Events of the setup keep their order and get the time zero.

use std::time::Duration;

use reports::micros;
use sim::World;
use sim::trace::Origin;

use super::checks::findings::seconds;
use super::phases::Ran;

/// Formats a true time for the message of a finding.
pub(super) fn moment(world: &World, true_time: Duration) -> String {
    seconds(world.trace().origin().elapsed(true_time))
}

pub(super) fn count_from(origin: Origin, mut ran: Ran) -> Ran {
    let origin_us = micros(origin.true_time());
    ran.history.events.iter_mut().for_each(|event| event.count_from(origin_us));
    for when in ran.findings.iter_mut().filter_map(|finding| finding.when.as_mut()) {
        when.began_us = when.began_us.saturating_sub(origin_us);
        when.noticed_us = when.noticed_us.saturating_sub(origin_us);
    }
    let convert = |time: &mut Duration| *time = origin.elapsed(*time);
    for fault in &mut ran.faults {
        convert(&mut fault.from);
        fault.to.iter_mut().for_each(convert);
    }
    ran.members.iter_mut().flat_map(|member| &mut member.removed_at).for_each(convert);
    convert(&mut ran.simulated);
    ran
}

#[cfg(test)]
mod tests {
    use jepsen_like::history::Event;
    use jepsen_like::observation::Fact;

    use crate::run::{Options, simulate};
    use crate::script::parse;

    #[test]
    fn faults_events_and_findings_have_the_times_of_the_script() {
        // The membership change adds five seconds to the setup.
        let script = "# A test.\nclients 1\nduration 4s\nat 1s kill all\n\
                      at 1500ms check serves within 1s\nat 3s restart all\nat 4s add-learner";
        let ran = simulate(&parse("test", script).unwrap(), 7, &Options::default());
        assert_eq!(ran.faults[0].from.as_millis(), 1_000);
        let stop = ran.history.events.iter().find_map(|event| match event {
            Event::Observed(seen) if seen.fact == Fact::Stopped => Some(seen.time / 1_000),
            _ => None,
        });
        assert_eq!(stop, Some(1_000));
        let (message, when) = (&ran.findings[0].message, ran.findings[0].when.unwrap());
        assert_eq!((when.began_us / 10_000, when.noticed_us / 10_000), (150, 250));
        assert!(message.contains("between 1.500 s and 2.500 s"), "{message}");
    }
}
