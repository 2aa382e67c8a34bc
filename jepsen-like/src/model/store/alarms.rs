//! The rules of alarms.

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType};

use super::reply::{Answer, refuse, reply, same, sorted};
use super::{Command, Store};

impl Store {
    pub(super) fn needs_space(&self) -> Option<Error> {
        self.refused_by(AlarmType::Nospace, Error::NoSpace)
    }

    pub(super) fn needs_intact_data(&self) -> Option<Error> {
        self.refused_by(AlarmType::Corrupt, Error::Corrupt)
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
