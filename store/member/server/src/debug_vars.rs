//! Serves `/debug/vars`.

use detcd_config::without_passwords;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use serde_json::{Value, json};

/// Returns the variables that etcd shows, except those that describe the runtime of Go.
pub(super) fn json<R: Runtime>(replica: &Replica<R>) -> Value {
    let process = R::process().unwrap_or_default();
    let (status, id) = (replica.status(), replica.member_id());
    let state = match status.leader {
        0 => "StateCandidate",
        leader if leader == id => "StateLeader",
        _ => "StateFollower",
    };
    json!({
        "cmdline": without_passwords(process.command),
        "file_descriptor_limit": process.open_files_max,
        "raft.status": {
            "id": format!("{id:x}"),
            "term": status.raft_term,
            "commit": status.raft_index,
            "applied": status.raft_applied_index,
            "lead": format!("{:x}", status.leader),
            "raftState": state,
        },
    })
}
