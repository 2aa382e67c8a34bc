//! Renewing an existing lease returns its granted TTL; renewing a missing lease returns 0 (etcd's lease API).
//! An ended lease never lives again.

use super::life::{Life, Lives, Promise};
use super::violation;
use crate::checker::Violation;
use crate::history::{LeaseId, Seconds};

pub(super) fn check(lives: &Lives, found: &mut Vec<Violation>) {
    for (id, life) in lives.iter() {
        found.extend(life.renewals.iter().filter_map(|renewal| wrong(lives, id, life, renewal)));
    }
}

fn wrong(lives: &Lives, id: LeaseId, life: &Life, renewal: &Promise) -> Option<Violation> {
    let Promise { op, call, answer, end } = *renewal;
    let (ttl, end) = (answer?.ttl, end?);
    if ttl == 0 {
        let text = format!(
            "operation {op} found lease {id} gone from {call} to {end}, while it lived",
            call = Seconds(call),
            end = Seconds(end)
        );
        return lives.lived(id, call, end).then(|| violation("RENEWED", text).at(op, end));
    }
    if let Some(ended) = lives.had_ended(id, call) {
        let text = format!(
            "operation {op}, called at {call}, renewed lease {id} for {ttl} s, which had ended at \
             {} (revision {})",
            Seconds(ended.time),
            ended.revision,
            call = Seconds(call)
        );
        return Some(violation("RENEWED", text).at(op, end));
    }
    let granted = life.granted().filter(|granted| *granted != ttl)?;
    let text =
        format!("operation {op} renewed lease {id} for {ttl} s, which was granted for {granted} s");
    Some(violation("TTL", text).at(op, end))
}
