//! The `alarm` command.

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmResponse, AlarmType};

use crate::cli::{Alarm, Global};
use crate::failure::Result;
use crate::output::Say;
use crate::print::json::{Json, header, object};
use crate::print::{Ids, Report, Style};
use crate::session::{Session, repeated};

pub async fn run(alarm: &Alarm, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let session = Session::open(global).await?;
    // Alarm requests are idempotent, so they can be retried.
    let ask = async |action: AlarmAction, member_id, alarm: i32| {
        let request = AlarmRequest { action: action.into(), member_id, alarm };
        repeated!(session, maintenance.alarm(request)).await
    };
    let active = ask(AlarmAction::Get, 0, AlarmType::None.into()).await?;
    let answer = match alarm {
        Alarm::List => active,
        Alarm::Disarm => {
            let mut disarmed = AlarmResponse::default();
            for alarm in active.alarms {
                let done = ask(AlarmAction::Deactivate, alarm.member_id, alarm.alarm).await?;
                disarmed.alarms.extend(done.alarms);
            }
            disarmed
        }
    };
    say(&report(&answer).print(style)?);
    Ok(())
}

pub fn report(answer: &AlarmResponse) -> Report {
    let alarms = || answer.alarms.iter();
    let lines =
        alarms().map(|it| format!("memberID:{} alarm:{} ", it.member_id, it.alarm().as_str_name()));
    let fields = |ids: Ids| {
        alarms().flat_map(move |it| {
            [
                format!("\"MemberID\" : {}", ids.member(it.member_id)),
                format!("\"AlarmType\" : {}", it.alarm().as_str_name()),
                String::new(),
            ]
        })
    };
    let list = alarms().map(|it| object().with("memberID", it.member_id).with("alarm", it.alarm));
    let json =
        object().optional("header", header(&answer.header)).optional("alarms", Json::list(list));
    Report::of_lines(lines).fields_after(&answer.header, fields).json(json).protobuf(answer)
}
