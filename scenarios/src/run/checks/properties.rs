//! States the rule behind each finding that a run detects without a history checker.

/// The rule that findings of `checker` violate. `None` for the history checkers, which state their own rules.
pub(crate) fn rule_of(checker: &str) -> Option<&'static str> {
    Some(match checker {
        "availability" => "A member that `check serves` selects answers a request in time.",
        "backups" => {
            "Each period gets one backup with all earlier writes, and the newest backups are kept."
        }
        "rest" => {
            "A member releases all memory, turns, watches and pins of clients that have left."
        }
        "stored changes" => "Every stored moment can be restored, and every gap is reported.",
        "restore" => "A restored member has the revision and the keys of its snapshot file.",
        "blocking calls" => "A running member makes its disk calls outside the runtime's threads.",
        "block repair" => "A member repairs a damaged block whose rows the other members have.",
        "bounded growth" => {
            "An idle member keeps no surplus log entries, watch events, leases or sets of voters."
        }
        "clean stop" => {
            "A member stops on request, and its database then contains every applied entry."
        }
        "crash recovery" => {
            "After a power loss in any disk call, a member starts with its promises and the model's state."
        }
        "model" => {
            "Each answer is the model's answer in some state between the call and its return."
        }
        "monitor" => "Gauges show a member's state, and counters never fall.",
        "export" => "An export has everything that its member has applied and synced.",
        "undo" => {
            "An undo restores the keys of a revision, and overwrites no change that it has not shown."
        }
        "takeover" => "After a takeover, any quorum serves all entries that etcd has acknowledged.",
        "audit users" => "Each line of an audit log names the user of its change.",
        "effective membership" => "Raft uses the last membership in the member's log.",
        "growth" => {
            "A healed cluster overwrites the same keys without growing in memory or on disk."
        }
        "JSON gateway" => "The JSON gateway answers in the JSON form of the response's type.",
        "lease checkpoints" => "A lease gains time only by a renewal or a new leader's extension.",
        "match index" => "A leader counts an entry for a member only after that member stored it.",
        "member failure" => "A member stops by itself only after a fault of its disk.",
        "member panic" => "A member never panics.",
        "membership" => "The member list reflects every acknowledged membership change.",
        "mistake" => "An operator's mistake neither mixes two clusters nor harms the intended one.",
        "move-leader" => "After an acknowledged leadership transfer, the chosen member is leader.",
        "needless refusal" => {
            "A member refuses a request for an alarm only after that alarm was raised."
        }
        "promotion" => "A learner is promoted only when it has nine tenths of the log.",
        "rejoin" => "A member rejoins with a state that is newer than all its forgotten promises.",
        "reload" => "A member accepts valid settings and refuses invalid ones.",
        "retention" => "Automatic compaction keeps the history of its period.",
        "recovered commit" => "A restarted member knows the commit index that its log has stored.",
        "settled disk" => "An idle member's commits, purges and compactions reach its disk.",
        "unrequested write" => "Each put, deletion or transaction has a request of its own.",
        "undetected damage" => "A member detects damaged data before it uses that data.",
        _ => return rule_of_liveness(checker).or_else(|| rule_under_accidents(checker)),
    })
}

fn rule_of_liveness(checker: &str) -> Option<&'static str> {
    Some(match checker {
        "liveness: minority" => {
            "A member without a quorum says so, and ends the streams that require a leader."
        }
        "liveness: compaction" => "A healed cluster completes its compactions.",
        "liveness: convergence" => "Healed members reach the same state.",
        "liveness: discovery" => "Founders find each other once the discovery service works.",
        "liveness: healthy cluster serves" => {
            "A cluster without faults acknowledges every write in time."
        }
        "liveness: late founder" => "A founder that has never run may join the running cluster.",
        "liveness: leader" => "A quorum of healthy members elects a leader.",
        "liveness: leader is kept" => "A cluster without faults keeps its leader.",
        "liveness: leases" => "A lease that nobody renews expires.",
        "liveness: membership" => "A healed cluster completes its membership change.",
        "liveness: progress" => "A watch that asked for progress notifications gets them.",
        "liveness: quorum" => "A healed quorum serves without the other members.",
        "liveness: rejoin" => {
            "A member with lost or damaged data rejoins a healed cluster by itself."
        }
        "liveness: removal" => "A removed member stops.",
        "liveness: service" => "Every healed member serves requests.",
        "liveness: users" => "A cluster without faults accepts new users.",
        "liveness: watch" => "After healing, every watch receives all events.",
        _ => return None,
    })
}

fn rule_under_accidents(checker: &str) -> Option<&'static str> {
    Some(match checker {
        "foreign volume" => "A member does not serve with the files of another member.",
        "full volume" => "A member deletes its damaged files before it stops for lack of space.",
        "kept files" => "A repair keeps the damaged files while the disk has room.",
        "last copy" => "The store never removes the last copy of acknowledged data.",
        "liveness: accidents" => {
            "A cluster with one history, valid elections and an intact quorum serves again by itself."
        }
        "lost write" => "An acknowledged write is lost only if no member could have known of it.",
        "no quorum" => {
            "A member without a quorum reports no leader, and ends the watches that need one."
        }
        "one history" => {
            "Members follow one history and elect valid leaders, unless no member could have noticed an accident."
        }
        "silent split" => {
            "Connected members do not serve two histories, and report their conflict."
        }
        "true value" => "A changed value never replaces the true value on another member.",
        _ => return None,
    })
}
