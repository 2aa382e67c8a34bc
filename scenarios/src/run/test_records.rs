//! Builds reports of members for the tests of checkers.

use std::time::Duration;

use detcd_api::etcdserverpb::{AlarmRequest, AlarmType, alarm_request::AlarmAction};
use detcd_api::peer::{self, command::Command};
use detcd_node::observer::Observation;
use prost::Message;
use sim::cluster::Record;

/// A report of member 1 in its first process.
pub(super) fn record(micros: u64, observation: Observation) -> Record {
    let time = Duration::from_micros(micros);
    Record { time, member: 1, incarnation: 1, observation, witness: None }
}

pub(super) fn applied(index: u64, revision: i64, command: Command) -> Observation {
    let command = peer::Command { command: Some(command), requester: None }.encode_to_vec().into();
    Observation::Applied { index, term: 1, revision, digest: 0, command }
}

pub(super) fn alarm(index: u64, action: AlarmAction, kind: AlarmType, member: u64) -> Observation {
    let request = AlarmRequest { action: action.into(), member_id: member, alarm: kind.into() };
    applied(index, 1, Command::Alarm(request))
}

pub(super) fn generation(index: u64, member: u64) -> Observation {
    let (id, name, client_urls) = (!member, "generation 1".to_owned(), Vec::new());
    applied(index, 1, Command::MemberAttributes(peer::MemberAttributes { id, name, client_urls }))
}

/// A start without a vote, whose entries have term 1.
pub(super) fn started(
    [applied, committed, last_log]: [u64; 3],
    torn_tail_bytes: u64,
) -> Observation {
    let (last_term, vote, committed_term) = (1, None, 1);
    Observation::Started {
        applied,
        last_log,
        last_term,
        torn_tail_bytes,
        vote,
        committed,
        committed_term,
    }
}

pub(super) fn leads(term: u64, is_leader: bool) -> Observation {
    Observation::Role { term, leader: None, is_leader, is_candidate: false }
}
