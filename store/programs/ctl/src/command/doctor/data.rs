//! Says which member has which data when members are fenced, and how to choose.

use detcd_api::etcdserverpb::StatusResponse;

use super::facts::Facts;
use super::report::Check;

const FENCED: &str = "the member is fenced: ";
const ADVICE: &str = "A majority with the same data settles this by itself, so first start all members. \
    Otherwise, save a snapshot of each member, and choose the data to keep; only the revisions and \
    your clients can tell which is right. Stop the other members, move their data directories away, \
    and start them again. If the members that you keep are no majority, start one of them with \
    --force-new-cluster instead. See \"Fenced members\" in the manual.";

fn fence(status: &StatusResponse) -> Option<&str> {
    status.errors.iter().find_map(|error| error.strip_prefix(FENCED))
}

pub(super) fn check(facts: &Facts) -> Check {
    let mut check = facts.check("data");
    if facts.readings().any(|(_, reading)| fence(&reading.status).is_some()) {
        for (name, reading) in facts.readings() {
            let status = &reading.status;
            let (revision, index, term) = (
                status.header.map_or(0, |it| it.revision),
                status.raft_applied_index,
                status.raft_term,
            );
            let has = format!("{name} has revision {revision} (entry {index}, term {term})");
            let text = match fence(status) {
                Some(reason) => format!("{has}, and is fenced: {reason}"),
                None => format!("{has}, and is not fenced"),
            };
            check.fail(text, ADVICE);
        }
    }
    check.or_ok("no member is fenced")
}
