//! Pairs the event that invokes an operation with the event that completes it.

use std::collections::HashMap;

use super::{
    ClientId, Event, History, Info, MemberId, Micros, OpId, Refusal, Request, Response, Seconds,
};

#[derive(Debug, Clone, Copy)]
pub struct Operation<'h> {
    pub op: OpId,
    pub client: ClientId,
    pub member: MemberId,
    pub call: Micros,
    /// When the operation ended. For an unknown outcome: when the client gave up, or `None` if the
    /// history ends first.
    pub end: Option<Micros>,
    pub request: &'h Request,
    pub outcome: Outcome<'h>,
}

#[derive(Debug, Clone, Copy)]
pub enum Outcome<'h> {
    Ok(&'h Response),
    Fail(&'h Refusal),
    /// The outcome is unknown. Contains the client's error, or `None` if the operation was still
    /// running when the history ended.
    Info(Option<&'h Info>),
}

/// The operations of a history in call order, and the inconsistencies found while pairing calls with responses.
#[derive(Debug, Clone, Default)]
pub struct Operations<'h> {
    pub list: Vec<Operation<'h>>,
    /// Descriptions of inconsistent events, such as a response without a call.
    pub malformed: Vec<String>,
}

impl History {
    /// Pairs each call with its outcome. Events that match no call are listed in `malformed`.
    pub fn operations(&self) -> Operations<'_> {
        let mut joined = Operations::default();
        let mut position: HashMap<OpId, usize> = HashMap::new();
        for (line, event) in self.events.iter().enumerate() {
            match event {
                Event::Invoke { time, op, client, member, request } => {
                    if position.insert(*op, joined.list.len()).is_some() {
                        joined
                            .malformed
                            .push(format!("event {}: operation {op} is invoked twice", line + 1));
                    }
                    let (op, client, member, call) = (*op, *client, *member, *time);
                    let outcome = Outcome::Info(None);
                    joined.list.push(Operation {
                        op,
                        client,
                        member,
                        call,
                        end: None,
                        request,
                        outcome,
                    });
                }
                Event::Ok { time, op, response } => {
                    joined.finish(&position, line, *op, *time, Outcome::Ok(response));
                }
                Event::Fail { time, op, error } => {
                    joined.finish(&position, line, *op, *time, Outcome::Fail(error));
                }
                Event::Info { time, op, error } => {
                    joined.finish(&position, line, *op, *time, Outcome::Info(Some(error)));
                }
                Event::Began { .. }
                | Event::Watch(_)
                | Event::Leader(_)
                | Event::Access(_)
                | Event::Upkeep(_)
                | Event::Applied(_)
                | Event::Lease(_)
                | Event::CompactedAt { .. }
                | Event::Observed(_)
                | Event::Healed { .. } => {}
            }
        }
        joined.list.sort_by_key(|operation| operation.call);
        joined
    }
}

impl<'h> Operations<'h> {
    fn finish(
        &mut self,
        position: &HashMap<OpId, usize>,
        line: usize,
        op: OpId,
        time: Micros,
        outcome: Outcome<'h>,
    ) {
        let line = line + 1;
        let Some(operation) = position.get(&op).and_then(|&at| self.list.get_mut(at)) else {
            self.malformed.push(format!("event {line}: operation {op} ends but was never invoked"));
            return;
        };
        if operation.end.is_some() {
            self.malformed.push(format!("event {line}: operation {op} ends twice"));
            return;
        }
        if time < operation.call {
            let (time, call) = (Seconds(time), Seconds(operation.call));
            self.malformed
                .push(format!("event {line}: operation {op} ends at {time}, called at {call}"));
        }
        operation.end = Some(time);
        operation.outcome = outcome;
    }
}
