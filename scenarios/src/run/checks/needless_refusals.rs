//! Checks that members refuse requests for an alarm only if there is a cause. The history does not show who raised an
//! alarm, but the log does.

use std::time::Duration;

use detcd_api::etcdserverpb::AlarmType;
use detcd_node::observer::Observation;
use jepsen_like::history::{Event, RefusalKind};
use sim::cluster::Record;

use crate::workload::alarm_change;

/// Returns the time and the description of the first refusal that precedes its alarm. With a small quota, the refusal
/// comes first, and raises NOSPACE.
pub(crate) fn first(
    events: &[Event],
    records: &[Record],
    has_quota: bool,
) -> Option<(Duration, String)> {
    let raised = |kind: AlarmType| {
        let raises = |record: &&Record| match &record.observation {
            Observation::Applied { command, .. } => alarm_change(command)
                .is_some_and(|((alarm, _), is_raised)| is_raised && alarm == kind),
            _ => false,
        };
        records.iter().find(raises).map(|record| record.time)
    };
    let refused = |kind: RefusalKind| {
        events.iter().find_map(|event| match event {
            Event::Fail { time, op, error } if error.kind == kind => {
                Some((Duration::from_micros(*time), op))
            }
            _ => None,
        })
    };
    let no_space = (!has_quota).then_some((RefusalKind::NoSpace, AlarmType::Nospace));
    [(RefusalKind::Corrupt, AlarmType::Corrupt)].into_iter().chain(no_space).find_map(
        |(kind, alarm)| {
            let (time, op) = refused(kind)?;
            // A history rounds its times down.
            let is_needless =
                raised(alarm).is_none_or(|since| since.as_micros() > time.as_micros());
            let name = alarm.as_str_name();
            is_needless.then(|| {
                (time, format!("operation {op} was refused for {name}, which nobody had raised"))
            })
        },
    )
}

#[cfg(test)]
mod tests {
    use detcd_api::etcdserverpb::AlarmRequest;
    use detcd_api::etcdserverpb::alarm_request::AlarmAction;
    use detcd_api::peer::command::Command;

    use super::*;
    use crate::run::test_records::{applied, record};

    fn raised(alarm: AlarmType, micros: u64) -> Record {
        let request = AlarmRequest {
            action: AlarmAction::Activate.into(),
            member_id: 1,
            alarm: alarm.into(),
        };
        record(micros, applied(1, 1, Command::Alarm(request)))
    }

    #[test]
    fn a_refusal_needs_an_earlier_alarm_of_its_kind_or_a_quota() {
        for (kind, alarm, at, has_quota, is_needless) in [
            (RefusalKind::Corrupt, AlarmType::Corrupt, 4, false, false),
            (RefusalKind::Corrupt, AlarmType::Corrupt, 6, true, true),
            (RefusalKind::NoSpace, AlarmType::Corrupt, 4, false, true),
            (RefusalKind::NoSpace, AlarmType::Nospace, 6, true, false),
        ] {
            let events = [Event::Fail { time: 5, op: 1, error: kind.into() }];
            let found = first(&events, &[raised(alarm, at)], has_quota);
            assert_eq!(found.is_some(), is_needless, "{kind:?} {alarm:?} {at}");
        }
    }
}
