//! The rules of alarms.

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType, StatusResponse};

use super::reply::{Answer, refuse, reply, same, sorted};
use super::{Command, Store};

impl Store {
    pub(super) fn needs_space(&self) -> Option<Error> {
        self.refused_by(AlarmType::Nospace, Error::NoSpace)
    }

    pub(super) fn needs_intact_data(&self) -> Option<Error> {
        self.refused_by(AlarmType::Corrupt, Error::Corrupt)
    }

    /// Knows the revision and the alarms. A fenced member adds a CORRUPT alarm of its own.
    pub(super) fn status(&self, command: &Command) -> Answer {
        refuse([self.tables.accounts.needs_user(&command.by)])?;
        let (revision, alarms) = (self.keys.revision(), self.tables.alarms.clone());
        reply(move |given: StatusResponse| {
            same("the revision", &revision, &given.header.unwrap_or_default().revision)?;
            let active = |kind| alarms.iter().filter(|it| it.0 == kind).count();
            let listed = |name| given.errors.iter().filter(|it| it.contains(name)).count();
            let (no_space, corrupt) = (active(AlarmType::Nospace), active(AlarmType::Corrupt));
            let shown = (listed("alarm:NOSPACE"), listed("alarm:CORRUPT").min(corrupt));
            same("the number of (NOSPACE, CORRUPT) alarms", &(no_space, corrupt), &shown)
        })
    }

    pub(super) fn alarm(&mut self, command: &Command) -> Answer {
        let request: AlarmRequest = command.request();
        let (kind, alarms) = (request.alarm(), &mut self.tables.alarms);
        let alarm = (kind, request.member_id);
        refuse([match request.action() {
            AlarmAction::Get => self.tables.accounts.needs_user(&command.by),
            _ => self.tables.accounts.needs_root(&command.by),
        }])?;
        let right = match request.action() {
            AlarmAction::Get => alarms
                .iter()
                .filter(|it| [AlarmType::None, it.0].contains(&kind))
                .copied()
                .collect(),
            AlarmAction::Activate => {
                alarms.insert(alarm);
                vec![alarm]
            }
            AlarmAction::Deactivate => Vec::from_iter(alarms.take(&alarm)),
        };
        reply(move |given: AlarmResponse| {
            let given = sorted(given.alarms.iter().map(|it| (it.alarm(), it.member_id)));
            same("the list of alarms", &right, &given)
        })
    }
}
