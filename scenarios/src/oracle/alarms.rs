//! The rules of the alarm NOSPACE.

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType};

use super::Oracle;
use super::exchange::{Exchange, Step, same, when};

/// Whether the request lists, raises or clears NOSPACE for a given member.
pub(super) fn is_defined(request: &AlarmRequest) -> bool {
    request.alarm() == AlarmType::Nospace
        && AlarmAction::try_from(request.action).is_ok()
        && request.member_id != 0
}

impl Oracle {
    pub(crate) fn full_members(&self) -> Vec<u64> {
        self.full_members.iter().copied().collect()
    }

    pub(super) fn needs_space(&self) -> Option<Error> {
        when(!self.full_members.is_empty(), Error::NoSpace)
    }

    pub(super) fn alarm(&mut self, exchange: &Exchange<'_>) -> Step {
        let request: AlarmRequest = exchange.request();
        let (action, id) = (request.action(), request.member_id);
        exchange.refuse([match action {
            AlarmAction::Get => self.accounts.needs_user(exchange.user),
            _ => self.accounts.needs_root(exchange.user),
        }])?;
        let right = match action {
            AlarmAction::Get => self.full_members(),
            AlarmAction::Activate => {
                self.full_members.insert(id);
                vec![id]
            }
            AlarmAction::Deactivate => Vec::from_iter(self.full_members.take(&id)),
        };
        let listed = exchange.response::<AlarmResponse>()?.alarms;
        let mut listed: Vec<u64> = listed.iter().map(|alarm| alarm.member_id).collect();
        listed.sort_unstable();
        same("the list of members", right, listed)
    }
}
