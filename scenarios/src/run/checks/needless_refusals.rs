//! Checks that members refuse requests for an alarm only if there is a cause. The history does not show who raised an
//! alarm, but the log does.

use std::time::Duration;

use detcd_api::etcdserverpb::AlarmType;
use detcd_node::observer::Observation;
use jepsen_like::history::{Event, RefusalKind};
use reports::micros;
use sim::cluster::Record;

use crate::workload::alarm_change;

/// Returns the time and the description of the first refusal that precedes its alarm. With a small quota, the refusal
/// comes first, and raises NOSPACE.
pub(crate) fn first(
    events: &[Event],
    records: &[Record],
    has_quota: bool,
) -> Option<(Duration, String)> {
    // This reads every report, because two clusters can apply different entries at one index.
    let raised = |kind: AlarmType| {
        records.iter().find_map(|record| {
            let Observation::Applied { command, .. } = &record.observation else { return None };
            let ((alarm, _), is_raised) = alarm_change(command)?;
            (is_raised && alarm == kind).then(|| micros(record.time))
        })
    };
    let no_space = (!has_quota).then_some((RefusalKind::NoSpace, AlarmType::Nospace));
    let mut kinds = [(RefusalKind::Corrupt, AlarmType::Corrupt)].into_iter().chain(no_space);
    kinds.find_map(|(kind, alarm)| {
        let (time, op) = events.iter().find_map(|event| match event {
            Event::Fail { time, op, error } if error.kind == kind => Some((*time, op)),
            _ => None,
        })?;
        let name = alarm.as_str_name();
        let text = format!("operation {op} was refused for {name}, which nobody had raised");
        let is_needless = raised(alarm).is_none_or(|since| since > time);
        is_needless.then_some((Duration::from_micros(time), text))
    })
}

#[cfg(test)]
mod tests {
    use detcd_api::etcdserverpb::alarm_request::AlarmAction;

    use super::*;
    use crate::run::test_records::{self, record};

    #[test]
    fn a_refusal_needs_an_earlier_alarm_of_its_kind_or_a_quota() {
        for (kind, alarm, at, has_quota, is_needless) in [
            (RefusalKind::Corrupt, AlarmType::Corrupt, 4, false, false),
            (RefusalKind::Corrupt, AlarmType::Corrupt, 6, true, true),
            (RefusalKind::NoSpace, AlarmType::Corrupt, 4, false, true),
            (RefusalKind::NoSpace, AlarmType::Nospace, 6, true, false),
        ] {
            let events = [Event::Fail { time: 5, op: 1, error: kind.into() }];
            let raised = record(at, test_records::alarm(1, AlarmAction::Activate, alarm, 1));
            let found = first(&events, &[raised], has_quota);
            assert_eq!(found.is_some(), is_needless, "{kind:?} {alarm:?} {at}");
        }
    }
}
